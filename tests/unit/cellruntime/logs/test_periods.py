"""A cell lists and reads the logs of a period, and reports only the gaps within it."""

import os

import pytest

from diegod.cellruntime.disk.directories import KEEP_S, FileDirectories
from diegod.cellruntime.logs.catalog import DELETIONS_KEEP_S
from diegod.contracts.log_format import LOG_FILE, encode, timestamp
from diegod.v1.stream_pb2 import ListLogsReply, ListLogsRequest, ReadLogsRequest, RetainedLog
from tests.unit.cellruntime.logs.test_service import CALLER, Cell
from tests.unit.cellruntime.records.test_store import at_once


async def write(files, guid, *times, text=None):
    path = await files.make(f"l-{guid}") / LOG_FILE
    with path.open("ab") as log:
        log.writelines(encode(timestamp(at), "stdout", text or b"%d\n" % at) for at in times)
    os.utime(path, (times[-1], times[-1]))
    return path


def a_log(guid, first=0, domain="shop"):
    owner = {"domain": domain, "process_guid": "web", "name": "web"}
    return RetainedLog(owner=owner, instance_guid=guid, first_at={"seconds": first})


def period(since, until):
    return {"since": {"seconds": since}, "until": {"seconds": until}}


async def listed(data, since=0, until=9999, domain="shop"):
    """Return the reply of a cell that has just restarted."""
    request = ListLogsRequest(domain=domain, lrp_name="web", **period(since, until))
    (reply,) = [each async for each in Cell(data).service.list_logs(request, CALLER)]
    unowned = ["unowned"] if reply.coverage == ListLogsReply.EARLIER_RELEASE else []
    return ["deleted" if log.deleted else log.instance_guid for log in reply.logs] + unowned


@pytest.fixture
async def data(tmp_path):
    files = FileDirectories(tmp_path, at_once)
    for guid, first, domain in (("a", 100, "shop"), ("b", 300, "shop"), ("c", 500, "blog")):
        files.catalog.add(f"l-{guid}", a_log(guid, first, domain))
        await write(files, guid, first, first + 100)
        await files.discard(f"l-{guid}")
    files.catalog.flush()
    return tmp_path


async def test_logs_are_listed_by_period_and_by_the_domain_that_wrote_them(data):
    assert await listed(data) == ["a", "b"]
    assert await listed(data, 201, 300) == ["b"]
    assert await listed(data, domain="blog") == ["c"]


@pytest.mark.parametrize(("now", "budget"), [(KEEP_S + 250, 10**6), (700, 2 * 4096)])
async def test_a_deleted_log_is_reported_only_for_its_period_and_domain(data, now, budget):
    await FileDirectories(data, at_once, total_bytes_max=budget).prune(now, set())
    assert await listed(data) == ["b", "deleted"]
    assert await listed(data, since=201) == ["b"]
    assert await listed(data, until=99) == []
    assert await listed(data, domain="blog") == ["c"]


async def test_deletions_are_merged_and_expire(data):
    files = FileDirectories(data, at_once)
    await files.prune(2 * KEEP_S, set())
    assert (
        await listed(data) == await listed(data, 0, 100) == await listed(data, 400) == ["deleted"]
    )
    await files.prune(2 * KEEP_S + DELETIONS_KEEP_S, set())
    assert not [*(data / "log_owners").iterdir()]


@pytest.mark.parametrize("record", [b"", b"\0\0"])
async def test_a_log_without_an_owner_is_reported_and_readable(data, record):
    (data / "log_owners/l-a").write_bytes(record)
    assert await listed(data) == ["b", "unowned"]
    assert await listed(data, since=201) == ["b"]
    assert await Cell(data).read(instance_guid="a") == b"100\n200\n"


async def test_a_period_is_complete_after_the_clock_was_set_back(tmp_path):
    cell = Cell(tmp_path)
    await write(cell.files, "a", *range(1, 4000), *range(1, 4000))
    assert await cell.read(instance_guid="a", **period(2000, 2001)) == b"2000\n2001\n" * 2


async def test_rotated_output_is_a_gap_only_within_the_period(tmp_path):
    cell = Cell(tmp_path)
    path = await write(cell.files, "a", 100)
    await cell.files.complete_part("l-a")
    path.unlink()
    await write(cell.files, "a", 200, 300)
    await cell.files.free_space(2**62)

    async def has_gap(**fields):
        replies = cell.service.read(ReadLogsRequest(instance_guid="a", **fields), CALLER)
        return any([reply.has_gap async for reply in replies])

    assert await has_gap(**period(50, 150))
    assert await has_gap(tail_lines=3)
    assert not await has_gap(**period(250, 350))
    assert not await has_gap(tail_lines=1)


async def test_a_read_stops_at_the_end_that_the_log_had_at_the_request(tmp_path):
    cell = Cell(tmp_path)
    await write(cell.files, "a", 1, 2)
    replies = cell.service.read(ReadLogsRequest(instance_guid="a", tail_lines=1), CALLER)
    assert (await anext(replies)).chunks[0].data == b"2\n"
    path = await write(cell.files, "a", 3)
    await cell.files.complete_part("l-a")
    path.unlink()
    await write(cell.files, "a", 4)
    assert await anext(replies, None) is None
