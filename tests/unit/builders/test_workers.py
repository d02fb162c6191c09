"""A plan names the manifest's entry for the worker of a Python task queue."""

import re
from pathlib import Path

import pytest

from diegod.cli.terminal.session import Session
from diegod.deploy.apps.manifest_file import ManifestOptions
from diegod.deploy.apps.preparation import prepare_push
from diegod.deploy.apps.targets import push_targets
from diegod.specs.apps.config import commands_of
from diegod.v1.app_pb2 import AppConfig
from tests.unit.builders.plans import FLASK, notes_of

DJANGO = {"site/manage.py": "django", "site/shop/wsgi.py": ""}
CELERY = {"requirements.txt": "celery[redis]==5", "app.py": f"{FLASK}jobs = Celery()"}


@pytest.mark.parametrize(
    ("package", "code", "command"),
    [
        ("celery", "app = Celery('a')", "PYTHONPATH=site celery -A shop.jobs:app worker"),
        ("django-rq", "RQ_QUEUES = {}", "python site/manage.py rqworker"),
        ("django-q2", "Q_CLUSTER = {}", "python site/manage.py qcluster"),
        ("django_dramatiq", "DRAMATIQ_BROKER = {}", "python site/manage.py rundramatiq"),
        ("huey", "from huey.contrib.djhuey import task", "python site/manage.py run_huey"),
        ("huey", "queue = RedisHuey()", "PYTHONPATH=site huey_consumer shop.jobs.queue"),
        ("dramatiq", "@dramatiq.actor", "PYTHONPATH=site dramatiq shop.jobs"),
        ("arq", "class WorkerSettings:", "PYTHONPATH=site arq shop.jobs.WorkerSettings"),
        ("rq", "from rq import Queue", "PYTHONPATH=site rq worker --url $REDIS_URL"),
    ],
)
def test_the_workers_command_is_derived_from_the_source(package, code, command):
    files = DJANGO | {"requirements.txt": package, "site/shop/jobs.py": code}
    assert f'command: "{command}' in notes_of(files)


@pytest.mark.parametrize(
    "files",
    [
        {"Procfile": "web: gunicorn app:app\njobs: ./run-jobs"},
        {"Procfile": "web: bin/run.sh", "bin/run.sh": "./jobs.sh &", "jobs.sh": "celery worker"},
        {"requirements.txt": "flask"},
        {"app.py": FLASK, "tests/jobs.py": "app = Celery()"},
    ],
)
def test_a_queue_that_is_unused_or_has_a_process_is_not_reported(files):
    assert "task queue" not in notes_of(CELERY | files)


def test_the_workers_of_a_web_server_run_no_queue():
    script = "# celery runs elsewhere\ngunicorn app:app --workers 2 --worker-class gevent"
    assert "task queue" in notes_of(CELERY | {"Procfile": "web: ./run.sh", "run.sh": script})


def test_the_suggested_line_adds_the_worker_and_retains_the_web_process(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (line,) = re.findall("`(processes: .*)`", notes_of(CELERY))
    for name, text in (CELERY | {"manifest.yml": f"applications:\n- name: a\n  {line}"}).items():
        Path(name).write_text(text)
    (target,) = push_targets(Session(), Path(), "", ManifestOptions())
    push = prepare_push(target, None, AppConfig(), ())
    assert commands_of(push.config) == {
        "web": "gunicorn app:app --bind 0.0.0.0:$PORT",
        "worker": "celery -A app:jobs worker --concurrency 2",
    }
    assert "task queue" not in "".join(push.notes)
