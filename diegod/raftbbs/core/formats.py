"""The cluster formats: which behaviour every member of a cluster supports.

Members of two releases must make the same decision for the same log entry. Otherwise their states
differ and one of them is quarantined. So each change to a rule applies only from a new format on.
This version runs two formats:

    7   Release 0.6, from which a rolling upgrade starts.
    8   An app's LRP that got a release while it was stopped is not rolled back on its own.
        A mount can state that its volume needs no file locks.
        Domains are isolated by default, except those that exist when the format is raised. A port
        can be marked as inferred from its image.
        The leader carries out the operations of databases, and a database's record has a revision.
        An LRP's rollback skips restarts, and restarts push no definition out of its history.

A rule checks `view.cluster_format() >= FORMAT_8`; a whole command or record kind declares
`from_format`. The leader raises the format once every member supports the next one. A new cluster
starts at the latest format.

No member applies an entry to a state of an earlier format, because the rules of that format are
gone. Such a state is migrated offline (`store.migration`). A joining member starts from a snapshot,
because the log can have entries of any format.

Does not belong here: the change itself (`cluster.format_steps`), when a leader proposes it
(`raftbbs.tick`), which releases can talk to each other (`raftbbs.raft.formats`), and the format of
the store's file (`store.envelope`).
"""

from diegod.models.settings.keys import PUBLISH_ALL
from diegod.models.settings.table import setting_key
from diegod.raftbbs.core.view import View
from diegod.v1.record_pb2 import Setting

FORMAT_8 = 8


def is_private_by_default(view: View) -> bool:
    """Whether ports and host names are private by default (`models.network.exposure`)."""
    setting = view.get(Setting, setting_key(PUBLISH_ALL))
    return setting is None or "true" not in setting.values
