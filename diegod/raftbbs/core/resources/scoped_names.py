"""The names of LRPs and tasks, which are unique per domain.

A row has a `name` only if it differs from its guid. The rules are part of `apply`, so that two
concurrent requests cannot both get a name. Names that collided before format 4 keep working.
"""

import hashlib
from collections.abc import Iterator
from itertools import count

from diegod.models.errors import Reason
from diegod.models.network import claims
from diegod.models.network.workload_names import name_of
from diegod.raftbbs.core.decision import Refused
from diegod.raftbbs.core.view import View
from diegod.v1.record_pb2 import DesiredLrp, Task

#: With the suffix, a generated guid fits into one DNS label.
_STEM_LENGTH_MAX = 56
_SUFFIX_BYTES = 3


def lrp_in(view: View, domain: str, ref: str) -> DesiredLrp | None:
    """Return the LRP of this domain that has `ref` as its name, or else as its guid."""
    for holder in view.claimants(claims.lrp_name(domain, ref)):
        row = view.desired_lrp(holder.process_guid)
        if row is not None and name_of(row) == ref:
            return row
    row = view.desired_lrp(ref)
    return row if row is not None and row.domain == domain else None


def task_in(view: View, domain: str, ref: str) -> Task | None:
    """Return the task of this domain that has `ref` as its name, or else as its guid."""
    for holder in view.claimants(claims.task_name(domain, ref)):
        return view.task(holder.process_guid)
    row = view.task(ref)
    return row if row is not None and row.domain == domain else None


def generated_guids(domain: str, name: str) -> Iterator[str]:
    """Yield guids for a name that another domain uses as a guid. A retry gets the same ones."""
    for attempt in count():
        text = f"{domain}\0{name}\0{attempt}".encode()
        suffix = hashlib.blake2b(text, digest_size=_SUFFIX_BYTES).hexdigest()
        yield f"{name[:_STEM_LENGTH_MAX]}-{suffix}"


def check_lrp_name(view: View, old: DesiredLrp | None, new: DesiredLrp) -> Refused | None:
    """Reject a name that another LRP of the domain has, and a change of the name."""
    name = name_of(new)
    if old is None:
        for holder in view.claimants(claims.lrp_name(new.domain, name)):
            return Refused(
                Reason.RESOURCE_CONFLICT,
                f"LRP {holder.process_guid} already has the name {name} in domain {new.domain} "
                "(names are not case-sensitive). Choose another name",
            )
    elif old.domain == new.domain and name_of(old) != name:
        return Refused(
            Reason.INVALID_REQUEST,
            f"LRP {old.process_guid} has the name {name_of(old)}, which cannot be changed. "
            f"Create another LRP, or add the alias {name}",
        )
    return None


def check_task_name(view: View, new: Task) -> Refused | None:
    """Reject a new task whose name another task of the domain has."""
    name = name_of(new)
    holder = task_in(view, new.domain, name)
    if holder is None:
        return None
    return Refused(
        Reason.RESOURCE_EXISTS,
        f"task {holder.task_guid} already has the name {name} in domain {new.domain}. Choose "
        "another name",
    )
