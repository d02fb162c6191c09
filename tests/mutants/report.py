"""Formats the result of each mutant, and the summary of a run."""

from collections.abc import Sequence

from tests.mutants.trial import Verdict

_COMMON = "tests/unit/raftbbs/"


def line(verdict: Verdict) -> str:
    """Return `mutant → tests that kill it → seeds needed`, or why it is not killed."""
    if verdict.complaints:
        return f"{verdict.mutant.name} → NOT KILLED: {'; '.join(verdict.complaints)}"
    return f"{verdict.mutant.name} → {_killers(verdict)} → {verdict.seeds}"


def summary(verdicts: Sequence[Verdict], seconds: float) -> str:
    alive = [verdict for verdict in verdicts if verdict.complaints]
    found = [verdict for verdict in verdicts if verdict.needed]
    tried = [verdict for verdict in verdicts if verdict.tried]
    outcome = f"{len(alive)} NOT KILLED" if alive else "all of them killed"
    return (
        f"{len(verdicts)} mutants, {outcome}; simulations caught {len(found)} of the {len(tried)} "
        f"that were simulated; {seconds:.0f} s"
    )


def _killers(verdict: Verdict) -> str:
    return ", ".join(_shortened(node) for node in verdict.killers) or "seeds"


def _shortened(node: str) -> str:
    return node.removeprefix(_COMMON)
