"""Recovery windows and due backups."""

from diegod.database_tools.archive import (
    DAY_S,
    TIMELINE_SEGMENTS,
    ArchiveContents,
    BaseBackup,
    segment_name,
    segment_of,
)
from diegod.database_tools.pgbackrest import error_summary


def backup(at, segment, is_full=True):
    return BaseBackup("label", is_full, at, segment, segment + 1, 0)


def test_segments_are_consecutive_across_directories():
    last = segment_of(f"0000000200000003000000FF-{'a' * 40}.zst")
    assert segment_name(last + 1) == "000000020000000400000000"
    for suffix in (".partial", ".00000028.backup", f"-{'a' * 40}.zst.pgbackrest.tmp"):
        assert segment_of(segment_name(last) + suffix) == 0


def test_a_missing_segment_ends_a_window_until_the_next_backup():
    contents = ArchiveContents([backup(100, 1), backup(600, 6)], {*range(1, 10)})
    marks = {3: 300, 5: 500, 9: 900, 10: 1000}
    contents.add_marks(marks)
    assert contents.windows() == [(100, 900)]
    assert contents.has_open_gap(10)
    assert not contents.has_open_gap(9)

    contents.segments.remove(4)
    contents.add_marks(marks)
    assert contents.windows() == [(100, 300), (600, 900)]

    contents.segments.remove(7)
    assert contents.windows() == [(100, 300)]
    assert contents.has_open_gap(0)


def test_marks_are_thinned_to_one_for_each_hour():
    contents = ArchiveContents([], {*range(2880)})
    contents.add_marks({each: each * 30 for each in contents.segments})
    assert len(contents.marks) == 24
    assert 2879 in contents.marks


def test_backups_are_due_daily_and_after_a_gap_a_new_timeline_or_a_failed_trial():
    assert ArchiveContents().due_backup(0, 0) == "full"
    contents = ArchiveContents([backup(100, 1)], {1, 2})
    assert contents.due_backup(200, 2) == ""
    assert contents.due_backup(200, 3) == contents.due_backup(200, TIMELINE_SEGMENTS) == "diff"
    assert contents.due_backup(100 + DAY_S, 2) == "diff"
    assert contents.due_backup(100 + 7 * DAY_S, 2) == "full"
    contents.damaged = {"label"}
    assert contents.due_backup(200, 2) == "full"


def test_a_damaged_backup_and_its_dependants_start_no_window():
    labels = {1: "1F", 3: "1F_3D", 5: "5F"}
    backups = [backup(at, at)._replace(label=label) for at, label in labels.items()]
    contents = ArchiveContents(backups, {*range(1, 7)}, damaged={"1F"})
    assert contents.windows() == [(5, 5)]
    assert contents.backup_before(4, intact=True) is None


def test_an_error_omits_the_http_exchange():
    output = """ERROR: [039]: HTTP request failed with 403 (Forbidden):
        *** Response Content ***:
        <Error><Code>ExpiredToken</Code><Token-0>confidential</Token-0></Error>"""
    assert error_summary(output) == "HTTP request failed with 403 (Forbidden): ExpiredToken"


def test_a_window_follows_failovers_and_ignores_what_a_replaced_primary_archives():
    first, third = TIMELINE_SEGMENTS, 3 * TIMELINE_SEGMENTS
    segments = {*range(first + 1, first + 9), third + 5, third + 6}
    contents = ArchiveContents([backup(100, first + 1), backup(700, first + 6)], segments)
    contents.follow_history(3, "1\t0/50000A0\tno target\n\n2\t0/5000F00\tno target\n")
    contents.add_marks({third + 6: 900})
    assert contents.windows() == [(100, 900)]
    assert not contents.has_open_gap(third + 6)

    contents.segments -= {first + 4, first + 5, first + 6}
    assert contents.has_open_gap(third + 6)
    assert [*filter(contents.lacks_inherited, range(first, first + 20))] == [first + 4]
