"""Applies the rules of a test run to `tests` and to the plugins' tests."""

import sys

# On Windows, only the tests of the Windows backend run.
pytest_plugins = [] if sys.platform == "win32" else ["tests.run_plugin", "tests.suite_plugin"]
