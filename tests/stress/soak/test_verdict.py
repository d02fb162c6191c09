"""Tests that the soak's evaluation detects a slow leak among bursts, and ignores noise."""

import os
import random
import socket
import subprocess
import sys
from collections.abc import Callable

import pytest

from tests.cluster.waiting import until
from tests.stress.soak import connections, verdict
from tests.stress.soak.__main__ import main
from tests.stress.soak.samples import (
    CONNECTIONS,
    FILES,
    GRPC_WORKERS,
    MEMORY,
    THREADS,
    Sample,
    count_threads,
    read_descriptors,
    read_links,
    sum_of_members,
)

HOURS = 1.5
EVERY_S = 20.0
LAST_S = 3600 * HOURS


def grows(figure: str, value: Callable[[float], float]) -> bool:
    """Whether growth is detected in a metric that has `value(hours)` at each time."""
    times = [n * EVERY_S for n in range(int(LAST_S / EVERY_S))]
    samples = [Sample(at, "brain-1", 1, 0.0, {figure: value(at / 3600)}) for at in times]
    [trend] = verdict.trends(samples)
    return not trend.is_flat


@pytest.mark.parametrize("leaked_mb_an_hour", [3.0, 10.0])
def test_a_leak_is_detected_among_bursts(leaked_mb_an_hour: float) -> None:
    chance = random.Random(7)
    assert grows(MEMORY, lambda h: 40 + leaked_mb_an_hour * h + 4 * (chance.random() < 0.1))


def test_growth_during_the_warm_up_is_ignored() -> None:
    assert not grows(MEMORY, lambda h: 40 + 20 * min(h, 0.5))


def test_bursts_are_not_reported_as_a_leak() -> None:
    chance = random.Random(7)
    assert not grows(FILES, lambda h: 20 + 30 * (chance.random() < 0.2))


def test_an_occasional_file_descriptor_leak_is_detected() -> None:
    assert grows(FILES, lambda h: 20 + int(4 * h))


def test_two_more_threads_are_growth_unless_they_are_workers_of_grpc():
    def count(hours):
        return 5 + (hours > 0.9) + (hours > 1.1)

    assert grows(THREADS, count)
    assert not grows(GRPC_WORKERS, count)
    assert grows(GRPC_WORKERS, lambda hours: 4 + int(10 * hours))


_STARTS_THREADS = """
import grpc, os, sys, threading
channel = grpc.insecure_channel("127.0.0.1:1")
for line in sys.stdin:
    threading.Thread(target=threading.Event().wait, daemon=True).start()
os._exit(0)
"""


def test_the_workers_of_grpc_are_counted_separately():
    command = [sys.executable, "-c", _STARTS_THREADS]
    with subprocess.Popen(command, stdin=subprocess.PIPE, bufsize=0) as process:
        until("gRPC has a pool", lambda: count_threads(process.pid)[GRPC_WORKERS] >= 2)
        process.stdin.write(b"\n" * 20)
        until("the other threads are counted", lambda: count_threads(process.pid)[THREADS] > 20)


def test_a_process_that_exits_permanently_fails_the_check() -> None:
    """The process has no samples after the warm-up."""
    there = [Sample(at, "brain-1", 1, 0.0, {FILES: 20.0}) for at in (0.0, 20.0)]
    goes_on = [Sample(at, "cell-1", 1, 0.0, {FILES: 20.0}) for at in (0.0, 20.0, 500.0, 1000.0)]
    gone, present = verdict.trends([*there, *goes_on])
    assert (gone.is_flat, present.is_flat) == (False, True)


def test_a_connection_counts_as_a_file_once_its_peer_has_closed_it() -> None:
    def counts():
        files, sockets = read_descriptors(os.getpid())
        return files, len(sockets)

    with socket.create_server(("127.0.0.1", 0)) as server:
        files, connections = counts()
        with socket.create_connection(server.getsockname()) as client:
            with server.accept()[0]:
                assert counts() == (files, connections + 2)
            assert client.recv(1) == b""
            assert counts() == (files + 1, connections)


def test_both_ends_of_a_connection_have_the_same_link():
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        with socket.create_connection(("127.0.0.1", port)) as client, server.accept()[0] as served:
            outgoing, incoming = (os.fstat(each.fileno()).st_ino for each in (client, served))
            links = read_links({"cell-1": [outgoing], "bbs-1": [incoming]})
    assert links[outgoing] == links[incoming] == f"cell-1>{port}"


def test_the_members_count_each_connection_at_its_client():
    first = Sample(0, "bbs-1", 1, 0.0, {}, [1, 2, 3], ["bbs-1>2", "cell-1>1", ">1"])
    second = Sample(0, "bbs-2", 2, 0.0, {}, [4, 5], ["bbs-1>2", "bbs-2>9"])
    total = sum_of_members([first, second])
    assert (total.figures, total.sockets) == ({CONNECTIONS: 2}, [1, 5])


def test_one_leaked_connection_is_found_among_replaced_ones():
    samples = [
        Sample(at, part, 1, 0.0, {}, sockets, ["a>1"] * len(sockets))
        for at in range(0, 3601, 20)
        for part, sockets in (("cell-1", [100 + at // 600]), ("cell-2", [200 + at // 600, 7]))
    ]
    assert connections.oldest_s(samples) == {"cell-1": 580, "cell-2": 3600}


def channel_samples(started_at_s):
    """Return two hours of channels to one server. Their old connections stay open ever longer."""
    intervals = [
        (opened, opened + 600 + opened / 13)
        for start in started_at_s
        for opened in range(start, 7200, 600)
    ]
    samples = []
    for at in range(0, 7200, 20):
        sockets = [n for n, (opened, closed) in enumerate(intervals) if opened <= at < closed]
        figures = {CONNECTIONS: len(sockets)}
        samples.append(Sample(at, "cell-1", 1, 0.0, figures, sockets, ["a>1"] * len(sockets)))
    return samples


def test_replaced_connections_are_not_growth():
    samples = channel_samples([0, 100, 200, 300, 400, 500])
    [with_replaced] = verdict.trends(samples)
    [trend] = verdict.trends(connections.without_replaced(samples))
    assert not with_replaced.is_flat
    assert (trend.level, trend.growth) == (6, 0)


def test_a_leaked_channel_every_half_hour_is_found_although_it_reconnects():
    samples = channel_samples([0, 100, 200, 1900, 3700, 5500, 7000])
    [trend] = verdict.trends(connections.without_replaced(samples))
    assert not trend.is_flat


@pytest.mark.parametrize(("count", "status", "minutes"), [(0, 1, 0), (1, 1, 0), (31, 0, 30)])
def test_a_verdict_needs_samples_and_states_their_duration(
    count, status, minutes, tmp_path, capsys
):
    samples = (Sample(60.0 * n, "brain-1", 1, 0.0, {FILES: 20}) for n in range(count))
    file = tmp_path / "samples"
    file.write_text("".join(f"{each.line()}\n" for each in samples))
    assert main(["--judge", str(file)]) == status
    assert f" {minutes} min" in capsys.readouterr().out
