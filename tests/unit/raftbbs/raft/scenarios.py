"""Scenarios that would trigger a flaw of the unmodified library, run on diegod's engines.

Each returns a value that the flaw would change. Tests assert on it, and mutants must fail them.
"""

from tests.unit.raftbbs.raft.lab import Lab


def acknowledge_late(cluster: Lab) -> int:
    """Deliver an acknowledgement from term 1 to the same leader in term 3 (F2). Needs five members.

    Term 3 has two writes that only two members store. Return how many of them are committed.
    """
    cluster.elect("A", "BCDE")
    cluster.settle()
    for number in range(5):
        cluster.step("A", b"first%d" % number)
    cluster.pump("A", "B")
    cluster.step("B")
    late = list(cluster.queues["B", "A"])
    for other in "BCDE":
        cluster.cut("A", other)
        cluster.cut(other, "A")
    cluster.elect("C", "DE")
    cluster.step("C", b"second")
    cluster.join("A")
    cluster.settle()
    cluster.elect("A", "DE")
    cluster.step("A")
    for other in "BCE":
        cluster.queues["A", other].clear()
    before = cluster.leadership("A").commit_index
    cluster.step("A", b"third")
    cluster.step("A", b"fourth")
    for _ in range(3):
        cluster.pump("A", "D")
        cluster.step("D")
        cluster.pump("D", "A")
        cluster.step("A")
    assert cluster.leadership("A").commit_index == before
    cluster.members["A"].inbox += [("B", frame) for frame in late]
    cluster.step("A")
    return cluster.leadership("A").commit_index - before


def elect_with_longer_log_in_lower_term(cluster: Lab) -> float:
    """Leave two of three members running, one with the longer log and the lower term.

    Return the seconds until they elect a leader, or 60 if they fail to.
    """
    cluster.elect("A", "BC")
    cluster.settle()
    cluster.isolate("A")
    cluster.step("A", b"only here")
    cluster.expire("B")
    cluster.step("B")
    cluster.pump("B", "C")
    cluster.step("C")
    cluster.pump("C", "B")
    assert cluster.step("B").leadership.term == 2
    cluster.crash("C")
    cluster.join("A")
    for who in "AB":
        cluster[who]._library.election_deadline = cluster.now
    for tenth in range(600):
        cluster.now += 0.1
        for who in "AB":
            cluster.step(who)
        cluster.pump_all()
        if any(cluster.leadership(who).noop_applied for who in "AB"):
            return tenth / 10
    return 60.0


def restart_between_votes(cluster: Lab) -> set[str]:
    """Crash a member after it votes, then request its vote again in the same term.

    Return the leaders of that term: B, C or both. Needs three members.
    """
    leaders = set()
    for candidate, other in (("B", "C"), ("C", "B")):
        cluster.campaign(candidate)
        cluster.queues[candidate, other].clear()
        cluster.pump(candidate, "A")
        cluster.step("A")
        cluster.pump("A", candidate)
        if cluster.step(candidate).leadership.leads:
            leaders.add(candidate)
        assert cluster.leadership(candidate).term == 1
        cluster.isolate(candidate)
        cluster.crash("A")
        cluster.start("A")
    return leaders


def lose_power_after_answer(cluster: Lab) -> list[bytes]:
    """Crash and restart all three members after a write is acknowledged.

    Return the payloads that the new leader has applied.
    """
    cluster.elect("A", "BC")
    cluster.settle()
    cluster.step("A", b"acknowledged")
    for _ in range(3):
        cluster.pump_all()
        for who in "BCA":
            cluster.step(who)
    assert [answer.result for answer in cluster.answers.values()] == [b"acknowledged"]
    cluster.crash(*"ABC")
    cluster.start(*"ABC")
    cluster.elect("B", "AC")
    cluster.settle()
    return cluster.applied("B")
