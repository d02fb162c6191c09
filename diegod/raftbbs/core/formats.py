"""The cluster formats: which behaviour every member of a cluster supports.

Members of two releases must make the same decision for the same log entry. Otherwise their states
differ and one of them is quarantined. So each change to a rule applies only from a new format on:

    2   The first release.
    3   Instances report why they are unhealthy or not ready, and are stopped for that reason when
        their LRP can spare them. An instance is unroutable as soon as it is asked to stop. An
        update is monitored after it finishes. Rows record why a pending task or instance is not
        placed, and a lack of capacity does not count against it. Schedules have steps and retries.
        The cluster stores registry logins, imported images, secrets and volumes. Domains have
        egress rules and quotas. Definitions have placement constraints. An instance is placed with
        its data only when no other instance of its index writes there. LRPs with ports have virtual
        addresses, and no two LRPs have the same route. Machines join with tokens, and the cluster
        can store the CA's key.
    4   Tasks and instances are placed only on cells that support their features and grant the host
        access that they need. Host names, service names, imported image names and the task names of
        schedules have owners. Routers are recorded. An instance that only reads its volumes is
        replaced like any other. A volume's directory retains its first ID across moves, and can be
        given up on its own. A volume records its origin, and a volume to be placed with.
        A volume can be replicated and resized.
        LRPs and tasks have names that are unique per domain. An LRP can have standbys.
        Cells are allotted container subnets. Every LRP has a virtual address. Running tasks and
        starting instances have their containers' addresses.
        A new version of an LRP waits for its dependencies, and domains retain the results of jobs.
        Instances can finish, and report the result of a status check.
        The cluster stores settings. A placement needs its grants, and locates its host paths.
        Routes have options and a maintenance mode, and can move between LRPs. Canaries can have a
        share of the traffic. Instances report their open ports, and can finish their requests.
        The cluster stores apps and their releases, and tasks and LRPs can belong to an app.
        A task can be an array, whose elements share its definition.
    5   Automatic host ports and host names are private unless a definition asks for them. A cluster
        that has LRPs when it reaches this format gets the setting `publish-all`. Routers record
        their machines' addresses. The brain stops the instances of a plain volume for a move. The
        cluster stores the results of the checks of backup repositories. A definition is
        rejected if it would drop a moved route by accident, close a redirect loop, or send all
        requests to canaries. A workload can be in a network of another domain. Users sign in to
        the dashboard, whose host name no route can have.
    6   A release has its app's volumes and schedules, and the cluster finishes or undoes a release
        whose client is lost. User certificates are recorded and can be revoked, and users can have
        subjects. A cell retains a routed subnet that has a conflict if no other one is free.
        A prune removes an unused built image or file layer even if it was stored recently.
        A domain can be confined.
    7   A route can have `https_redirect_when_certified`. Each database has a record, and a user's
        command is rejected if it would replace or break the database's server. The record has
        the primary and the failovers, and a member's row the revision at which it became ready.
    8   An app's LRP that got a release while it was stopped is not rolled back on its own.
        A mount can state that its volume needs no file locks.
        Domains are isolated by default, except those that exist when the format is raised. A port
        can be marked as inferred from its image.

A rule checks `view.cluster_format() >= FORMAT_3`; a whole command or record kind declares
`from_format`. The leader raises the format once every member supports the next one. A new cluster
has format 1, which its first leader raises before anything else, since every release supports 2.

Does not belong here: the change itself (`cluster.format_steps`), when a leader proposes it
(`raftbbs.tick`), which releases can talk to each other (`raftbbs.raft.formats`), and the format of
the store's file (`store.envelope`).
"""

from diegod.models.settings.keys import PUBLISH_ALL
from diegod.models.settings.table import setting_key
from diegod.raftbbs.core.view import View
from diegod.v1.record_pb2 import Setting

OLDEST_FORMAT = 7
#: The release that has `OLDEST_FORMAT`.
PREVIOUS_RELEASE = "0.6"
FIRST_RELEASE = 2
FORMAT_3 = 3
FORMAT_4 = 4
FORMAT_5 = 5
FORMAT_6 = 6
FORMAT_7 = 7
FORMAT_8 = 8


def supports_health(view: View) -> bool:
    """Whether all members record the health of instances."""
    return view.cluster_format() >= FORMAT_3


def is_private_by_default(view: View) -> bool:
    """Whether ports and host names are private by default (`models.network.exposure`)."""
    setting = view.get(Setting, setting_key(PUBLISH_ALL))
    return view.cluster_format() >= FORMAT_5 and (setting is None or "true" not in setting.values)
