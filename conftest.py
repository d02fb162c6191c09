"""Applies the rules of a test run to `tests` and to the plugins' tests."""

import sys

# pytest also loads this file for a plugin's conformance suite, if diegod runs from a checkout.
_IS_CONFORMANCE_RUN = any(argument.startswith("--diegod-") for argument in sys.argv)

# On Windows, only the tests of the Windows backend run.
if sys.platform != "win32" and not _IS_CONFORMANCE_RUN:
    pytest_plugins = [
        "tests.run_plugin",
        "tests.suite_plugin",
        "tests.timing_plugin",
        "tests.sharing",
    ]
