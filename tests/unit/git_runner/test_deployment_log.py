"""Readers see a deployment's log, so it has none of the app's own commands."""

from types import SimpleNamespace

from diegod.deploy.apps.preparation import PreparedPush
from diegod.deploy.apps.pushing import _describe
from diegod.deploy.apps.targets import PushTarget
from diegod.git_runner.deploy import _LoggingCaller
from diegod.v1.app_pb2 import AppConfig


def test_processes_and_schedules_are_listed_without_their_commands(tmp_path):
    lines, command = [], {"command": "serve --password hush"}
    app = SimpleNamespace(name="shop", domain="default", caller=_LoggingCaller(None))
    app.step = app.detail = lines.append
    config = AppConfig(
        processes=[{"type": "web", **command}], schedules=[{"name": "a", "cron": "*", **command}]
    )
    _describe(app, PushTarget("shop", tmp_path), PreparedPush(config, (), ""))
    assert lines[1:] == ["web: (hidden)", "schedule a (*): (hidden)"]
