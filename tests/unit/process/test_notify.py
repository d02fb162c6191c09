"""Readiness notifications from a role to its parent process."""

import asyncio
import socket
from pathlib import Path

import pytest

from diegod.process import notify
from diegod.process.notify import ReadySocket, notify_ready


async def test_ready_socket_waits_until_the_role_reports_ready(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ready = ReadySocket(tmp_path / "ready")
    monkeypatch.setenv(notify.VARIABLE, str(ready.path))
    waiting = asyncio.create_task(ready.wait())
    await asyncio.sleep(0.01)
    assert not waiting.done()
    notify_ready()
    await asyncio.wait_for(waiting, 1.0)
    ready.close()
    assert not ready.path.exists()


async def test_ready_socket_ignores_other_notifications(tmp_path: Path) -> None:
    ready = ReadySocket(tmp_path / "ready")
    waiting = asyncio.create_task(ready.wait())
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        sender.sendto(b"STATUS=starting", str(ready.path))
        await asyncio.sleep(0.01)
        assert not waiting.done()
        sender.sendto(b"STATUS=done\nREADY=1\n", str(ready.path))
    await asyncio.wait_for(waiting, 1.0)
    ready.close()


def test_ready_socket_is_accessible_only_to_its_owner(tmp_path: Path) -> None:
    ready = ReadySocket(tmp_path / "ready")
    assert ready.path.stat().st_mode & 0o777 == 0o600
    ready.close()


def test_ready_socket_replaces_a_stale_file(tmp_path: Path) -> None:
    (tmp_path / "ready").touch()
    ready = ReadySocket(tmp_path / "ready")
    assert ready.path.is_socket()
    ready.close()
    assert not ready.path.exists()


def test_notification_is_skipped_if_the_socket_is_unset_or_missing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv(notify.VARIABLE, raising=False)
    notify_ready()
    monkeypatch.setenv(notify.VARIABLE, str(tmp_path / "gone"))
    notify_ready()
    assert not (tmp_path / "gone").exists()


def test_notification_reaches_an_abstract_socket(monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind("")  # the kernel chooses an abstract name
        systemd.settimeout(1.0)
        name = systemd.getsockname()
        monkeypatch.setenv(notify.VARIABLE, "@" + name[1:].decode())
        notify_ready()
        assert systemd.recv(64) == b"READY=1\nSTATUS=ready"


async def test_notify_serving_notifies_systemd_but_not_the_supervisor(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The supervisor waits for full readiness. Its sockets are recognized by their suffix."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(tmp_path / "notify"))
        systemd.settimeout(1.0)
        monkeypatch.setenv(notify.VARIABLE, str(tmp_path / "notify"))
        notify.notify_serving()
        assert systemd.recv(64).startswith(b"READY=1\n")
    ready = ReadySocket(tmp_path / "cell-1.ready")
    monkeypatch.setenv(notify.VARIABLE, str(ready.path))
    waiting = asyncio.create_task(ready.wait())
    notify.notify_serving()
    await asyncio.sleep(0.01)
    assert not waiting.done()
    notify_ready()
    await asyncio.wait_for(waiting, 1.0)
    ready.close()


async def test_extending_the_start_timeout_also_pings_the_watchdog(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(tmp_path / "notify"))
        systemd.settimeout(1.0)
        monkeypatch.setenv(notify.VARIABLE, str(tmp_path / "notify"))
        extending = asyncio.create_task(notify.extend_start_timeout())
        await asyncio.sleep(0)
        assert b"WATCHDOG=1" in systemd.recv(64).split(b"\n")
        extending.cancel()


def test_notification_does_not_block_if_the_parent_never_reads(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ready = ReadySocket(tmp_path / "ready")
    monkeypatch.setenv(notify.VARIABLE, str(ready.path))
    for _ in range(2000):
        notify_ready()
    ready.close()
