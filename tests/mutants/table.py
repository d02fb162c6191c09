"""All mutants, by name."""

from tests.mutants.apps import APPS
from tests.mutants.arrays import ARRAYS
from tests.mutants.at_rest import AT_REST
from tests.mutants.autoscaling import AUTOSCALING
from tests.mutants.backups import BACKUPS
from tests.mutants.cluster_network import CLUSTER_NETWORK
from tests.mutants.comparing import COMPARING
from tests.mutants.copies import COPIES
from tests.mutants.database_operations import DATABASE_OPERATIONS
from tests.mutants.databases import DATABASES
from tests.mutants.deleted_data import DELETED_DATA
from tests.mutants.durability import DURABILITY
from tests.mutants.elections import ELECTIONS
from tests.mutants.epochs import EPOCHS
from tests.mutants.guards import GUARDS
from tests.mutants.isolation import ISOLATION
from tests.mutants.leases import LEASES
from tests.mutants.machines import MACHINES
from tests.mutants.maintenance import MAINTENANCE
from tests.mutants.member_hosts import MEMBER_HOSTS
from tests.mutants.members import MEMBERS
from tests.mutants.messages import MESSAGES
from tests.mutants.mutant import Mutant
from tests.mutants.owners import OWNERS
from tests.mutants.refills import REFILLS
from tests.mutants.replication import REPLICATION
from tests.mutants.route_moves import ROUTE_MOVES
from tests.mutants.scale import SCALE
from tests.mutants.shared_volumes import SHARED_VOLUMES
from tests.mutants.speakers import SPEAKERS
from tests.mutants.standbys import STANDBYS
from tests.mutants.state import STATE
from tests.mutants.system import LIVES


def _by_name(*tables: tuple[Mutant, ...]) -> dict[str, Mutant]:
    found: dict[str, Mutant] = {}
    for table in tables:
        for mutant in table:
            if mutant.name in found:
                raise ValueError(f"two mutants are called {mutant.name}")
            found[mutant.name] = mutant
    return found


MUTANTS = _by_name(
    *(DURABILITY, MESSAGES, ELECTIONS, MEMBERS, STATE, COMPARING, COPIES, AT_REST, EPOCHS),
    MAINTENANCE,
    REFILLS,
    DELETED_DATA,
    REPLICATION,
    ARRAYS,
    SCALE,
    *(LEASES, GUARDS, ISOLATION, MACHINES, OWNERS, SHARED_VOLUMES, SPEAKERS, STANDBYS, LIVES),
    MEMBER_HOSTS,
    ROUTE_MOVES,
    AUTOSCALING,
    APPS,
    BACKUPS,
    CLUSTER_NETWORK,
    DATABASES,
    DATABASE_OPERATIONS,
)
