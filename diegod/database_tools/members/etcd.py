"""Runs and changes Patroni's store. Member 0 creates it alone, and the others join it."""

import shutil
from base64 import b64decode, b64encode
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

from diegod.database_tools import system
from diegod.database_tools.layout import RUNTIME, STORE_DIRECTORY
from diegod.database_tools.members import peers
from diegod.database_tools.members.rules import member_name
from diegod.database_tools.system import DatabaseToolError

PORT, _PEER_PORT = 2379, 2380


def has_data() -> bool:
    return Path(STORE_DIRECTORY, "member/wal").exists()


def _peer_url(index: int) -> str:
    return f"https://{peers.host(index)}:{_PEER_PORT}"


def command(joined: Iterable[int] = ()) -> list[str]:
    """Return etcd's command. Without data, it joins these members, or else creates a store."""
    own = peers.own_index()
    members = sorted({own, *joined})
    certificate = Path(peers.CERTIFICATE).read_text("utf-8").partition("-----BEGIN PRIVATE")[0]
    system.write_file(trusted := f"{RUNTIME}/member.crt", certificate)  # it must contain no key
    files = {"cert-file": trusted, "key-file": peers.CERTIFICATE, "trusted-ca-file": trusted}
    options = {
        "name": member_name(own),
        "data-dir": STORE_DIRECTORY,
        "listen-client-urls": f"https://0.0.0.0:{PORT}",
        "advertise-client-urls": f"https://{peers.host(own)}:{PORT}",
        "listen-peer-urls": f"https://0.0.0.0:{_PEER_PORT}",
        "initial-advertise-peer-urls": _peer_url(own),
        "initial-cluster": ",".join(f"{member_name(x)}={_peer_url(x)}" for x in members),
        "initial-cluster-state": "existing" if members[1:] else "new",
        # The member of an earlier store, on a machine that returns, must not match this one.
        "initial-cluster-token": f"{system.now():.6f}",
        **{f"{side}{file}": files[file] for side in ("", "peer-") for file in files},
        "client-cert-auth": "true",
        "peer-client-cert-auth": "true",
        # A member's name resolves to a virtual IP, which is not the source of its connections.
        "experimental-peer-skip-client-san-verification": "true",
        "heartbeat-interval": "300",
        "election-timeout": "1500",
        "auto-compaction-mode": "revision",
        "auto-compaction-retention": "1000",
        "snapshot-count": "2000",
        "max-wals": "2",
        "log-level": "error",
    }
    return ["env", "GOMAXPROCS=2", "etcd", *(f"--{k}={v}" for k, v in options.items())]


def _call(path: str, member: int | None = None, **body: object) -> Any:
    index = peers.own_index() if member is None else member
    return peers.request(index, PORT, "POST", f"/v3/{path}", body)


def _status() -> Any:
    return peers.request(peers.own_index(), PORT, "POST", "/v3/maintenance/status", {}, reuse=True)


def _call_other(path: str, **body: object) -> Any:
    first, second = peers.other_indexes()
    with suppress(DatabaseToolError):
        return peers.request(first, PORT, "POST", f"/v3/{path}", body)
    return peers.request(second, PORT, "POST", f"/v3/{path}", body)


def exists_elsewhere() -> bool:
    """Return whether the other members have a store with a majority."""
    with suppress(DatabaseToolError):
        return bool(_call_other("cluster/member/list", linearizable=True))
    return False


def discard_damaged() -> None:
    """Let this member join again at its next start, if the others have a majority without it."""
    if has_data() and exists_elsewhere():
        system.log("etcd cannot start, so this member gets a new copy of its data")
        shutil.rmtree(damaged := f"{STORE_DIRECTORY}.damaged", ignore_errors=True)
        system.rename(STORE_DIRECTORY, damaged)


def responds(index: int) -> bool:
    with suppress(DatabaseToolError):
        return bool(peers.request(index, PORT, "GET", "/version"))
    return False


def join() -> list[int]:
    """Replace this index's earlier member with a learner. Return the indexes of the others.

    A learner has no vote, so it cannot cost the majority if it fails to start.
    """
    shutil.rmtree(STORE_DIRECTORY, ignore_errors=True)  # of an interrupted start
    urls = [_peer_url(peers.own_index())]
    for each in _call_other("cluster/member/list", linearizable=True)["members"]:
        if each["peerURLs"] == urls:
            _call_other("cluster/member/remove", ID=each["ID"])
    members = _call_other("cluster/member/add", peerURLs=urls, isLearner=True)["members"]
    known = [each["peerURLs"] for each in members]
    return [each for each in peers.other_indexes() if [_peer_url(each)] in known]


def require_vote() -> None:
    """Promote a learner. Raises DatabaseToolError unless this member votes and has a leader."""
    status = _status()
    if status.get("errors") or not status.get("leader"):
        raise DatabaseToolError(f"etcd: {'; '.join(status.get('errors', ['no leader']))}")
    if status.get("isLearner"):
        _call_other("cluster/member/promote", ID=status["header"]["member_id"])


def hand_over(targets: Iterable[int]) -> None:
    """If this member leads etcd, transfer that role to one of these."""
    status, names = _status(), [member_name(each) for each in targets]
    if names and status.get("leader") == status["header"]["member_id"]:
        for each in _call("cluster/member/list")["members"]:
            if each.get("name") == names[0]:
                _call("maintenance/transfer-leadership", targetID=each["ID"])


def read(key: str, member: int | None = None) -> str:
    found = _call("kv/range", member, key=_encoded(key)).get("kvs", [{}])
    return b64decode(found[0].get("value", "")).decode()


def write(key: str, value: str, member: int | None = None) -> None:
    _call("kv/put", member, key=_encoded(key), value=_encoded(value))


def delete_if(key: str, value: str, member: int) -> None:
    has_value = {"key": _encoded(key), "target": "VALUE", "value": _encoded(value)}
    delete = {"request_delete_range": {"key": _encoded(key)}}
    _call("kv/txn", member, compare=[has_value], success=[delete])


def _encoded(text: str) -> str:
    return b64encode(text.encode()).decode()
