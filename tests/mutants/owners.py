"""Mutants of the rules that protect a domain's names, and keep workloads off unsuitable cells."""

from typing import Any
from unittest.mock import patch

from tests.mutants.mutant import BBS, Mutant
from tests.mutants.seen import Seen
from tests.mutants.surgery import rule

_NAMES = "api/test_name_owners.py::"
_IMAGES = "api/test_image_owners.py::test_another_domain_can_neither_replace_nor_remove_the_name"


def _as_admin(original: Any, view: Any, command: Any, context: Any) -> Any:
    return original(Seen(view, user=lambda _: None), command, context)


def _without_owners(original: Any, view: Any, command: Any, context: Any) -> Any:
    return original(Seen(view, claimants=lambda _: []), command, context)


def _on_any_cell(original: Any, view: Any, command: Any, context: Any) -> Any:
    with patch(f"{original.__module__}.unsuitable_cell", return_value=None):
        return original(view, command, context)


OWNERS: tuple[Mutant, ...] = (
    Mutant(
        "owners-of-names",
        "core",
        "an operator takes a host name or a service name of another domain",
        rule("desire_lrp", _without_owners),
        (
            f"{_NAMES}test_a_host_name_of_another_domain_is_rejected",
            f"{_NAMES}test_names_that_collide_in_variables_are_rejected",
        ),
        BBS,
        command="desire_lrp",
    ),
    Mutant(
        "owners-in-rollback",
        "core",
        "a rollback takes back a host name that another domain has by now",
        rule("control_lrp", _without_owners),
        (f"{_NAMES}test_a_rollback_does_not_take_back_a_host_name",),
        command="control_lrp",
    ),
    Mutant(
        "owners-of-slots",
        "core",
        "a task takes the name of a schedule's next task",
        rule("desire_task", _as_admin),
        (f"{_NAMES}test_the_task_names_of_a_schedule_are_reserved",),
        command="desire_task",
    ),
    *(
        Mutant(
            f"owners-{command}",
            "core",
            "an operator replaces or removes an imported image of another domain",
            rule(command, _as_admin),
            (_IMAGES,),
            command=command,
        )
        for command in ("keep_image", "unname_image")
    ),
    *(
        Mutant(
            f"unfit-cell-{command}",
            "core",
            "a workload is placed on a cell that ignores a field or exposes its host",
            rule(command, _on_any_cell),
            ("core/test_suitable_cells.py::test_a_placement_on_an_unsuitable_cell_is_rejected",),
            command=command,
        )
        for command in ("place_task", "place_instance")
    ),
)
