"""Generates a cluster deterministically from options like `cells=1000,instances=250000,seed=1`."""

from diegod.contracts.strategy import Work
from diegod.models.hints.did_you_mean import closest
from diegod.scheduler.simulation.description import DescribedCell, Description, DescriptionError
from diegod.world.ids import SeededIds

#: The valid options and their defaults. Without `processes`, an LRP averages five instances.
_DEFAULTS = {"cells": 10, "instances": 100, "tasks": 0, "processes": 0, "zones": 3, "seed": 1}
_MOST = 2_000_000
_MEMORY_MB = (128, 256, 512, 1024)
_DISK_MB = 512
#: The fraction of the cluster's memory that is used once everything is placed.
_FULL = 0.7


def generate_description(options: str) -> Description:
    """Generate LRPs with random instance counts, and cells of random sizes that fit them all."""
    numbers = _numbers(options)
    rng = SeededIds(numbers["seed"])
    zones, instances = max(numbers["zones"], 1), numbers["instances"]
    processes = min(numbers["processes"] or max(instances // 5, 1), instances)
    counts = [1] * processes
    for _ in range(instances - processes):
        counts[int(processes * rng.uniform(0, 1) ** 2) % processes] += 1
    work = [
        Work("lrp", f"app-{number}", index, _MEMORY_MB[number % 4], _DISK_MB, 1, "preloaded:linux")
        for number, count in enumerate(counts)
        for index in range(count)
    ]
    work += [
        Work("task", f"task-{number}", 0, _MEMORY_MB[number % 4], _DISK_MB, 1, "preloaded:linux")
        for number in range(numbers["tasks"])
    ]
    sizes = [1 + int(rng.uniform(0, 4)) for _ in range(numbers["cells"])]
    part_mb = sum(each.memory_mb for each in work) / _FULL / max(sum(sizes), 1)
    cells = tuple(
        DescribedCell(
            f"cell-{number:05}",
            f"z{number % zones + 1}",
            int(part_mb * size) + max(_MEMORY_MB),
            containers=max(250, 4 * len(work) // max(len(sizes), 1)),
        )
        for number, size in enumerate(sizes)
    )
    return Description(cells, (), tuple(work))


def _numbers(options: str) -> dict[str, int]:
    numbers, problems = dict(_DEFAULTS), []
    for word in filter(None, options.split(",")):
        name, _, value = word.partition("=")
        if name not in numbers:
            near = closest(name, numbers)
            hint = f'; did you mean "{near}"?' if near else f"; valid keys: {', '.join(numbers)}"
            problems.append(f'"{name}": unknown key{hint}')
        elif not (value.isascii() and value.isdigit()) or int(value) > _MOST:
            problems.append(f"{name}: must be an integer from 0 to {_MOST}")
        else:
            numbers[name] = int(value)
    if problems:
        raise DescriptionError([f"--generate {each}" for each in problems])
    return numbers
