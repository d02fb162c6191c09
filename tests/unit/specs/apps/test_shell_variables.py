"""Each command of an app gets the variables whose names a shell would remove."""

import subprocess

import pytest

from diegod.specs.apps.definitions import (
    lrp_definitions,
    one_off_task,
    release_task,
    scheduled_task,
)
from diegod.v1.app_pb2 import Release

VALUE = 'it\'s $HOME `x` \\n "ü"\nb.c=d \x01\n'
VARIABLES = {"a.b": VALUE, "-c-d": "", "PATH": "/usr/bin:/bin", "DIRECTORY": "/usr/bin"}
#: The images: Debian, one with only dash, and Alpine.
SHELLS = {
    "bash": (["/bin/sh"], "bash"),
    "dash": (["/bin/sh"], "missing"),
    "busybox": (["busybox", "sh"], "missing"),
}
PRINT = "/usr/bin/printenv -- a.b -c-d"


def release_of(command):
    release = Release(app="shop", builder="python")
    release.config.release_command = command
    release.config.processes.add(type="web", command=command).sidecars.add(command=command)
    return release


def output_of(run, image="bash"):
    shell, bash = SHELLS[image]
    words = [each.replace("bash", bash) for each in (run.path, *run.args)]
    argv = [x for word in words for x in (shell if word == "/bin/sh" else [word])]
    return subprocess.check_output(argv, env=VARIABLES, start_new_session=True).decode()


@pytest.mark.parametrize("is_secret", [False, True])
def test_each_kind_of_command_gets_the_variables(is_secret):
    release = release_of(PRINT)
    if is_secret:
        release.config.secrets.add(name="shop", key="a", environment_variable="a.b")
    else:
        release.config.environment_variables["a.b"] = VALUE
    web = lrp_definitions(release)["web"]
    tasks = (
        release_task(release, guid="a"),
        scheduled_task(release, PRINT, like=web),
        one_off_task(release, PRINT.split(), guid="a"),
        one_off_task(release_of(PRINT), ["web"], guid="a", added=["a.b"]),
    )
    for each in (web, *web.sidecars, *tasks):
        assert output_of(each.action.run) == f"{VALUE}\n\n"


@pytest.mark.integration
@pytest.mark.parametrize("image", SHELLS)
@pytest.mark.parametrize(
    "command",
    [
        *("cd / && A=1 %s", "%s && true", "exec %s", "%s | cat", "false || (%s)", "%s & wait"),
        *("if true; then %s; fi", "f() { %s; }; f", "exec 2>&1; %s", "env A=1 %s # a"),
        *("for each in a; do %s; done", "case a in b) ;; a) %s ;; esac", "test $# = 0 && %s"),
        '"$DIRECTORY"/printenv -- a.b -c-d',
    ],
)
def test_each_program_of_a_command_gets_the_variables(image, command):
    release = release_of(command.replace("%s", PRINT))
    release.config.environment_variables["a.b"] = VALUE
    assert output_of(release_task(release, guid="a").action.run, image) == f"{VALUE}\n\n"
