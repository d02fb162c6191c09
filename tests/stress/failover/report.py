"""Formats the results of trials."""

from collections.abc import Iterator, Sequence
from statistics import median

from tests.stress.failover.trials import Trial


def trial_lines(trial: Trial) -> Iterator[str]:
    yield f"{trial.roles}, load average {trial.load:.1f}"
    for name, each in trial.measurements.items():
        parts = [f"longest pause {each.pause_s:.1f} s"]
        if each.recovery_s is not None:
            parts.append(f"new writer after {each.recovery_s:.1f} s")
        parts.append(f"lost {len(each.lost)} writes in {each.loss_s:.1f} s")
        if each.failover:
            parts.append(f"reported at most {each.failover.loss_s:.1f} s")
        yield f"{name}: {', '.join(parts)}"
    yield from (f"VIOLATION {each}" for each in trial.violations)


def summary_lines(trials: Sequence[Trial]) -> Iterator[str]:
    observed = [each for each in trials if each.is_observed]
    titles = "new writer (s)", "pause (s)", "loss (s)", "load average"
    yield f"{'median / maximum':<30}count" + "".join(f"{each:>16}" for each in titles)
    for fault in sorted({each.fault for each in observed}):
        own = [each for each in observed if each.fault == fault]
        measured = [each for trial in own for each in trial.measurements.values()]
        columns = (
            [each.recovery_s for each in measured if each.recovery_s is not None],
            [each.pause_s for each in measured],
            [each.loss_s for each in measured],
            [each.load for each in own],
        )
        yield f"{fault:<30}{len(own):>5}" + "".join(f"{_spread(each):>16}" for each in columns)
    violations = sum(len(each.violations) for each in trials)
    yield f"{len(observed)} of {len(trials)} faults had their effect; {violations} violations"


def _spread(values: Sequence[float]) -> str:
    return f"{median(values):.1f} / {max(values):.1f}" if values else "-"
