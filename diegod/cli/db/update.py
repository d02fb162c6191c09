"""`diegod db update`: changes a database's sizes and settings, or installs its minor updates."""

from diegod.cli.db.configuration_flags import DatabaseConfigurationFlags
from diegod.cli.db.group import NameArgument, app
from diegod.cli.db.output import print_result
from diegod.cli.db.repository_flags import DatabaseRepositoryFlags
from diegod.cli.db.size_flags import DatabaseSizeFlags, ReplicasOption
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb


@verb(
    app, "update", finds_names=True, common="-m --size --set --extension --repository --replicas -d"
)
async def update(
    session: Session,
    name: NameArgument,
    sizes: DatabaseSizeFlags,
    repository: DatabaseRepositoryFlags,
    configuration: DatabaseConfigurationFlags,
    replicas: ReplicasOption = None,
) -> None:
    """Configure, resize, replicate or patch a database.

    Without options, it installs Debian's newest packages of the same major version. Each update
    also installs diegod's own fixes for the server. A change restarts the server, which closes its
    connections. For a new major version, export the data, and import it into a new database.

    Examples:
        # Install security updates
        diegod db update shop-db

        # Give it more memory
        diegod db update shop-db -m 2g

        # Change a setting, and add PostGIS
        diegod db update shop-db --set max_connections=200 --extension postgis

        # Let a cache evict keys
        diegod db update shop-cache --set maxmemory-policy=allkeys-lru

        # Run it on three machines, with the same URL
        diegod db update shop-db --replicas 3
    """
    from diegod.deploy.databases.operations import DatabaseOptions, update_database

    options = DatabaseOptions(
        memory_mb=sizes.memory_mb,
        size_mb=sizes.size_mb,
        replicas=replicas or 0,
        repository=repository.repository(session.environ),
        settings=configuration.settings,
        extensions=configuration.extensions,
    )
    async with client_for(session, "database", name) as client:
        await update_database(session, client, name, options)
        await print_result(session, client, name)
