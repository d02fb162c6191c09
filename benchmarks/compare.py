"""`make bench ARGS='compare [COMMIT [SECTION…]]'` shows what has become slower since a release.

It runs today's short benchmarks alternately on that commit's code and on the working tree.
"""

import os
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from statistics import median

from benchmarks.report import RESULT
from tests.packages.releases import PREVIOUS_RELEASE

SECTIONS = ("ring", "tasks", "instances", "router_alone")
ROOT = Path(__file__).parents[1]
_ROUNDS = 3
#: Smaller differences occur between two runs of the same code.
_NOISE = 0.15


def main(arguments: Sequence[str]) -> int:
    commit, sections = (*arguments, PREVIOUS_RELEASE)[0], arguments[1:] or SECTIONS
    if subprocess.run(["git", "cat-file", "-e", commit], cwd=ROOT, capture_output=True).returncode:
        print(f'There is no commit "{commit}". Try: git fetch --unshallow', file=sys.stderr)
        return 2
    with unpacked(commit) as earlier:
        trees = earlier, ROOT
        print(f"{'medians of ' + str(_ROUNDS):<58} {commit:>10.10} {'now':>10}")
        for section in sections:
            results: defaultdict[tuple[str, str], tuple[list[float], ...]]
            results = defaultdict(lambda: ([], []))
            for number in range(2 * _ROUNDS):
                for name, value, unit in _run(section, trees[number % 2]):
                    results[name, unit][number % 2].append(float(value))
            lines = (comparison(*key, *values) for key, values in results.items())
            print("", *lines, sep="\n", flush=True)
    return 0


@contextmanager
def unpacked(commit: str) -> Iterator[Path]:
    """Yield a directory with a commit's packages. They and the working tree's are compiled."""
    command = ["git", "archive", commit, "diegod", "plugins"]
    archive = subprocess.run(command, cwd=ROOT, capture_output=True, check=True)
    with tempfile.TemporaryDirectory(prefix="diegod-bench-") as directory:
        subprocess.run(["tar", "-x", "-C", directory], input=archive.stdout, check=True)
        for tree in (directory, ROOT):
            compile_all = [sys.executable, "-m", "compileall", "-q", "diegod", "plugins"]
            subprocess.run(compile_all, cwd=tree, check=True)
        yield Path(directory)


def python_path(tree: Path) -> str:
    """Return the PYTHONPATH with which a process uses the packages of `tree`."""
    return os.pathsep.join(map(str, (tree, *tree.glob("plugins/*"), ROOT)))


def comparison(name: str, unit: str, before: Sequence[float], now: Sequence[float]) -> str:
    """Compare the trees. One counts as faster only if all its runs beat all runs of the other."""
    columns = (f"{median(each):10.2f}" if each else f"{'-':>10}" for each in (before, now))
    line = f"{name:<58} {' '.join(columns)} {unit:<10}"
    if not (before and now):
        return line.rstrip()
    ratio = median(now) / median(before)
    is_clear = min(now) > max(before) or max(now) < min(before)
    verdict = "faster" if (ratio > 1) == unit.endswith("/s") else "SLOWER"
    if not is_clear or max(ratio, 1 / ratio) <= 1 + _NOISE:
        verdict = ""
    return f"{line} {ratio:5.2f} × {verdict}".rstrip()


def _run(section: str, tree: Path) -> list[tuple[str, ...]]:
    """Run the working tree's benchmarks with the packages of `tree`."""
    output = subprocess.run(
        [sys.executable, "-m", "benchmarks", section],
        cwd=tree,
        env=os.environ | {"PYTHONPATH": python_path(tree)},
        stdout=subprocess.PIPE,
        text=True,
    )
    lines = output.stdout.splitlines()
    results = [found.groups() for found in map(RESULT.match, lines) if found]
    if output.returncode or not results:
        raise SystemExit(f"{section} has no result in {tree}: {' '.join(lines[-1:]).strip()}")
    return results


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
