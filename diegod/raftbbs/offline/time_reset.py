"""Sets back the replicated time of an offline store that has just started a new epoch.

All stored times move by the same amount, so ages and deadlines stay correct. The CA is replaced,
because revocation compares times: a certificate with a date in the future would escape it.
"""

from dataclasses import replace

from google.protobuf.message import Message
from google.protobuf.timestamp_pb2 import Timestamp

from diegod.internal.v1.command_pb2 import StoredAuthority, StoredToken
from diegod.raftbbs.core.cluster.machines import AUTHORITY_KEY
from diegod.raftbbs.core.kinds import KINDS
from diegod.raftbbs.store import outages
from diegod.raftbbs.store.counters import write_counters
from diegod.raftbbs.store.environment import Environment
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.store.tables import Tables
from diegod.v1.audit_pb2 import AuditEntry
from diegod.v1.record_pb2 import LrpVersion
from diegod.v1.user_pb2 import Credential


def reset_time(store: Environment, now_ns: int, new_ca: StoredAuthority) -> None:
    tables = Tables.open(store)
    dated = [(tables.of_any_kind(kind.message).rows, kind.message) for kind in KINDS]
    dated += [(tables.lrp_versions, LrpVersion), (tables.audits, AuditEntry)]
    of_old_ca = (tables.of(Credential).rows, tables.of(StoredToken).rows)
    with store.begin_write() as transaction:
        counters = StateView(tables, transaction).counters()
        for table, message in dated:
            for key, stored in list(transaction.scan(table)):
                record = message.FromString(stored)
                _move_back(record, counters.at_ns - now_ns)
                transaction.put(table, key, record.SerializeToString(deterministic=True))
        for table in (*of_old_ca, tables.tombstones, tables.tombstones_by_end):
            transaction.clear(table)
        outages.clear(tables, transaction)
        tables.of(StoredAuthority).put(transaction, AUTHORITY_KEY, new_ca)
        write_counters(tables, transaction, replace(counters, at_ns=now_ns))


def _move_back(value: object, by_ns: int) -> None:
    if isinstance(value, Timestamp):
        value.FromNanoseconds(max(0, value.ToNanoseconds() - by_ns))
    elif isinstance(value, Message):
        for field, inner in value.ListFields():
            if field.name.endswith("_at_ns"):
                setattr(value, field.name, max(0, inner - by_ns))
            elif isinstance(inner, Message):
                _move_back(inner, by_ns)
            elif field.message_type is not None:
                for each in inner.values() if field.message_type.GetOptions().map_entry else inner:
                    _move_back(each, by_ns)
