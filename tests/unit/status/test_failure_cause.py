"""The cause of a failed build is found among the advice of its tools."""

import pytest

from diegod.status.failure_cause import failure_cause

RETRY = (
    "WARNING: Retrying (Retry(total={}, connect=None)) after connection broken by "
    "'NewConnectionError('Failed to establish a new connection: [Errno 111] Connection refused')'"
)
PIP_MISSING = "ERROR: Could not find a version that satisfies the requirement x==1"
PIP_END = "ERROR: No matching distribution found for x==1"
BUILDER_END = "note: if a package needs a compiler, add it.\nerror: pip cannot install them\n"

#: The lines before the cause, the cause, and the lines after it.
CASES = {
    "pip: missing": ("Looking in indexes: http://index", PIP_MISSING, PIP_END),
    "pip: unreachable": (RETRY.format(1), RETRY.format(0), f"{PIP_MISSING}\n{PIP_END}"),
    "pip: a retry has succeeded": (RETRY.format(4), PIP_MISSING, PIP_END),
    "pip: a wheel needs a compiler": (
        "  error: subprocess-exited-with-error\n\n  × Building wheel for x did not run.\n"
        "  │ exit code: 1\n  ╰─> [9 lines of output]\n      running build_ext",
        "      error: command 'gcc' failed: No such file or directory",
        "      [end of output]\n\n  ERROR: Failed building wheel for x",
    ),
    "uv: missing": (
        "Using Python 3.13",
        "error: No solution found when resolving dependencies\n  cause: Because x was not found",
        "",
    ),
    "npm: missing": (
        "npm warn deprecated a@1: Error: use b\nnpm error code E404",
        "npm error 404 Not Found - GET http://index/x",
        "npm error 404\nnpm error A complete log of this run can be found in: /tmp/log",
    ),
    "npm: an outdated lock file": (
        "npm error code EUSAGE\nnpm error",
        "npm error `npm ci` can only install packages when your lock file is in sync",
        "npm error A complete log of this run can be found in: /tmp/log",
    ),
    "pnpm": ("", " ERR_PNPM_FETCH_404  GET http://index/x", "No authorization header was set."),
    "Yarn": ("[1/4] Resolving", 'error Couldn\'t find package "x"', "info Visit the docs."),
    "Go": ("", "go: x@v1.0.0: reading http://index/x/@v/v1.0.0.info: 404 Not Found", ""),
    "Go: a compiler error": ("# shop", "./main.go:4:2: undefined: x", ""),
    "Cargo: missing": ("", "error: no matching package named `x` found", "required by `a`"),
    "Cargo: unreachable": (
        "warning: spurious network error: Could not connect\nerror: failed to get `x`\n\n"
        "Caused by:",
        "  [7] Could not connect to server",
        "",
    ),
    "Maven": (
        "[ERROR] [ERROR] Some problems were encountered while processing the POMs:",
        "[FATAL] Non-resolvable parent POM: Could not find artifact no:such:pom:1",
        "[ERROR] Re-run Maven using the -X switch to enable full debug logging.\n\x1b[0m",
    ),
    "Bundler": ("Fetching gem metadata", "Could not find gem 'x' in rubygems repository", "Hint"),
    "apt": ("Reading package lists...", "E: Unable to locate package x", ""),
    "a traceback": ('Traceback:\n  File "a.py", line 1', "ModuleNotFoundError: No module x", ""),
    "an earlier step": ("Connection refused\n-----> Compiling", "a.c:1:9: fatal error: x.h", "1"),
}


@pytest.mark.parametrize(("before", "cause", "after"), CASES.values(), ids=CASES)
def test_the_line_with_the_cause_is_selected(before, cause, after):
    assert failure_cause(f"{before}\n{cause}\n{after}\n{BUILDER_END}") == " ".join(cause.split())


def test_the_lines_of_a_wrapped_message_are_joined():
    output = "  × No solution found:\n  ╰─▶ Because x was not\n      found, it fails.\n"
    assert (
        failure_cause(output + BUILDER_END)
        == "No solution found: Because x was not found, it fails"
    )


def test_unrecognised_output_is_quoted_with_the_step_that_failed():
    assert failure_cause(f"1\n2\n{BUILDER_END}") == "pip cannot install them; last output: 2"
    assert failure_cause(BUILDER_END) == "pip cannot install them"
    assert failure_cause("1\nno such table\n") == "no such table"
    assert failure_cause("") == ""


def test_a_long_message_retains_its_start_and_its_end():
    cause = failure_cause(f"ERROR: first {'x' * 5000} last")
    assert (cause[:12], cause[-4:], len(cause) < 500) == ("ERROR: first", "last", True)
