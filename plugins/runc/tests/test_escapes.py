"""`doctor` warns about a runc without the fixes for the container escapes of November 2025."""

import pytest

from diegod_runc import doctor


@pytest.mark.parametrize(
    ("version", "is_noted"),
    [
        *((each, True) for each in ("1.1.5", "1.2.7", "1.3.0", "1.3.2")),
        *((each, False) for each in ("1.2.8", "1.3.3", "1.4.0")),
    ],
)
def test_doctor_warns_about_the_escape_cve_only_for_affected_runc_versions(
    tmp_path, version, is_noted
):
    runc = tmp_path / "runc"
    runc.write_text(f"#!/bin/sh\necho runc version {version}\n")
    runc.chmod(0o755)
    notes = [each for each in doctor.problems(str(runc)) if "CVE-2025-31133" in each.what]
    assert [each.hinders for each in notes] == [False] * is_noted
