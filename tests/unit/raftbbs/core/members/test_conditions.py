"""Edge cases of the rules about members. tests/sim/bbs/hosts.py runs them in a cluster."""

from diegod.internal.v1.member_probe_pb2 import MemberAddress, MemberReport
from diegod.raftbbs.core.members.alarms import address_alarm, peer_alarm
from diegod.raftbbs.core.members.leadership import Handicap, own_handicap, successor
from diegod.raftbbs.core.members.participation import Participation, is_clone
from diegod.raftbbs.core.members.peer_table import PeerTable

AT = MemberAddress(member_id="m2", address="[fd00::2]:8889", raft_address="[fd00::2]:8892")


def report(process="first", index=10, state=MemberReport.ACTIVE):
    return MemberReport(
        member_id="m2", store_id="s", process_id=process, applied_index=index, state=state
    )


def table_with_failures(*times):
    table = PeerTable()
    table.set_peers(["m2"])
    table.record(report(), 0)
    for now in times:
        table.peers["m2"].api.record(now, ok=False)
    return table


def alarm(table):
    return peer_alarm(AT, table.peers["m2"], 60, is_connected=True)


def test_a_long_pause_or_a_short_outage_raises_no_alarm():
    assert alarm(table_with_failures(1, 50)) is None
    assert alarm(table_with_failures(1, 3, 5, 7)) is None
    assert alarm(table_with_failures(1, 5, 9)).kind == "member_unreachable"


def test_failures_before_a_restart_raise_no_alarm():
    table = table_with_failures(1, 5, 9)
    table.record(report("second"), 10)
    assert alarm(table) is None


def test_only_another_process_with_fewer_entries_is_outdated():
    table = table_with_failures()
    assert not table.is_outdated(report("first", 9))
    assert not table.is_outdated(report("second", 10))
    assert table.is_outdated(report("second", 9))


def test_a_clone_that_has_never_voted_cannot_outdate_its_original():
    table = table_with_failures()
    table.record(report("clone", 11, MemberReport.WAITING), 1)
    assert not table.is_outdated(report())


def test_a_member_behind_nat_is_not_its_own_clone():
    own = report(state=MemberReport.WAITING)
    assert not is_clone(own, own)
    assert is_clone(own, report("original"))


def test_a_process_that_reaches_no_member_keeps_waiting():
    participation = Participation()
    assert not any(participation.is_needed([], now) for now in (0, 100))


def test_one_member_with_a_broken_network_does_not_depose_the_leader():
    reports = [MemberReport(reached=["m1"]), MemberReport(unreached=["m1"])]
    assert own_handicap("m1", reports, Handicap.NONE, is_short=False) is Handicap.NONE


def test_a_voter_that_is_far_behind_is_not_chosen_as_successor():
    assert successor(["m2", "m3"], {"m2": 10, "m3": 5000}, 5001) == "m3"


def test_a_reported_host_stays_a_single_argument_of_the_command():
    assert address_alarm(AT, "a; b").command == "diegod machine set-address 'a; b'"


def test_a_hanging_disk_replaces_the_advice_about_the_firewall_while_it_is_reported():
    table = table_with_failures(1, 5, 9)
    hang = MemberReport(
        member_id="m2", state=MemberReport.DISK_FAILED, disk_hangs=True, detail="/d"
    )
    table.record(hang, 50)
    assert alarm(table).kind == "member_unreachable"
    table.record(hang, 58)
    table.record(report(), 59)  # only the supervisor has noticed the hang
    assert (alarm(table).kind, alarm(table).about) == ("disk_hung", "bbs/m2")
    assert alarm(table).what.endswith("/d")
