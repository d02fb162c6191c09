"""What plans and errors print about routes."""

from diegod.cli.definition.plans import plan_lines
from diegod.specs.definition_diff import FieldChange
from diegod.specs.plan import Action, Plan


def test_a_plan_omits_the_digests_of_compose_routes():
    tag = FieldChange("metric_tags.compose.routes.0", "cf2d3d4d10:2", "cf2d3d4d10:42")
    sticky = FieldChange("routes.http[0].sticky", None, "true")
    plan = Plan("web", Action.UPDATE, revision=1, changes=(tag, sticky))
    assert [*plan_lines(plan)][1:] == ["  routes.http[0].sticky: (none) → true"]
