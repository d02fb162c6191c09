"""Conversion of an amount with a unit to the unit of a field."""

import pytest

from diegod.models.hints.units import number_for


@pytest.mark.parametrize(
    ("field", "text", "number"),
    [
        ("memory_mb", "512Mi", 512), ("memory_mb", "1.5g", 1536), ("memory_mb", "100k", 1),
        ("execution_timeout_ms", "1m30s", 90_000), ("stop_timeout_ms", "10 s", 10_000),
        ("lease_ttl_s", "1m", 60), ("every_h", "2 days", 48), ("late_ms", "500ms", 500),
        ("memory_mb", "10 apples", None), ("memory_mb", "g", None), ("cpu_weight", "500m", None),
        ("memory_mb", "1g and more", None), ("memory_mb", "", None), ("late_ms", "0s", None),
    ],
)  # fmt: skip
def test_amount_is_converted_to_the_unit_of_the_field(
    field: str, text: str, number: int | None
) -> None:
    assert number_for(field, text) == number
