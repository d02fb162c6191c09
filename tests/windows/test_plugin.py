"""Runs all tests of plugins/windows_hcs on Windows, including those that do not require it."""

import pytest

from tests.windows.wine import IMAGE, ROOT, python, windows_path

_SUITE_S = 1800.0


def test_plugin_check_passes_for_the_windows_backend() -> None:
    setting = f"preloaded.nano={windows_path(IMAGE)}"
    check = python("-m", "diegod", "plugin", "check", "windows_hcs", "--setting", setting)
    status = check.status(60.0)
    assert status == 0, check.said
    assert "run a test container\n" in check.said


@pytest.mark.timeout(_SUITE_S)
def test_the_plugins_own_tests_pass_on_windows(
    capsys: pytest.CaptureFixture[str], tmp_path_factory: pytest.TempPathFactory
) -> None:
    tests = python(
        *("-m", "pytest", "-q", "-rs", "-n", "2", "--timeout", "60", "-p", "no:cacheprovider"),
        *("--rootdir", windows_path(ROOT), "--config-file", windows_path(ROOT / "pyproject.toml")),
        *("--basetemp", windows_path(tmp_path_factory.getbasetemp() / "windows")),
        windows_path(ROOT / "plugins" / "windows_hcs" / "tests"),
        DIEGOD_TEST_IMAGE=windows_path(IMAGE),
    )
    status = tests.status(_SUITE_S)
    with capsys.disabled():
        print(f"\non Windows: {tests.said.strip().splitlines()[-1]}")
    assert status == 0, tests.said
    assert "skipped" not in tests.said
