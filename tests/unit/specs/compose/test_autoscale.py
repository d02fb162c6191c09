"""`autoscale` in `x-diegod`."""

import pytest

from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.exporting import exported
from tests.unit.specs.compose.projects import lrp, project, told

WEB = "services:\n  web:\n    image: shop\n    expose: [80]\n    x-diegod:\n      autoscale: "


def test_the_policy_is_read_and_exported(tmp_path):
    given = "{min: 2, max: 9, cpu_percent: 70, requests_per_second: 0.5, scale_down_window: 2m}"
    first = lrp(project(tmp_path, WEB + given))
    text, notes = exported([first])
    assert not [each for each in notes if "autoscale" in each]
    for policy in (first.autoscale, lrp(project(tmp_path, text)).autoscale):
        assert (policy.min, policy.max, policy.cpu_percent) == (2, 9, 70)
        assert (policy.requests_per_second, policy.scale_down_window_ms) == (0.5, 120_000)


@pytest.mark.parametrize(
    "given",
    ["{max: 3}", "{maximum: 3}", "{max: 3, requests_per_second: many}", "{scale_up_window: 1s}"],
)
def test_an_invalid_policy_is_rejected(tmp_path, given):
    assert told(project(tmp_path, WEB + given), Conversion.REFUSED)
