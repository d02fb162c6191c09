"""Reports a task queue whose worker no process runs, with the manifest's entry that runs it."""

import re
from collections.abc import Iterator
from itertools import islice

from diegod.builders.app_source import procfile_commands, readable_text
from diegod.builders.commands import with_shell_scripts
from diegod.builders.guesses import guess
from diegod.builders.python.dependencies import Dependencies
from diegod.contracts.builder import Source

_CELERY_APP = r"^(\w+) *(?::.+)?= *(?:\w+\.)?(?:Celery\(|\w+_celery\w*\(|extensions\[.celery)"
#: The package, the code that shows its use, and the worker's command. The first match applies.
_QUEUES = (
    ("celery", _CELERY_APP, "{path}celery -A {module}:{name} worker --concurrency 2"),
    ("django[-_]rq", r"^RQ_QUEUES\b", "python {manage} rqworker"),
    ("django[-_]q2?", r"^Q_CLUSTER\b", "python {manage} qcluster"),
    ("django[-_]dramatiq", r"^DRAMATIQ_BROKER\b", "python {manage} rundramatiq --processes 2"),
    ("huey", r"\bhuey\.contrib\.djhuey\b", "python {manage} run_huey"),
    ("huey", r"^(\w+) *= *\w*Huey\(", "{path}huey_consumer {module}.{name}"),
    ("dramatiq", r"^@dramatiq\.actor\b", "{path}dramatiq {module} --processes 2"),
    ("arq", r"^class (WorkerSettings)\b", "{path}arq {module}.{name}"),
    ("rq", r"^(?:from|import) rq\b", "{path}rq worker --url $REDIS_URL"),
    ("celery", r"^(?:from|import) celery\b", "{path}celery -A MODULE worker --concurrency 2"),
)
_MODULE = re.compile(r"(?!(.*/)?(test|conftest|docs/|examples?/|migrations/))[\w/-]+\.py", re.ASCII)
_WORKER = re.compile(r"celery|worker(?!s|-|_)|qcluster|dramatiq|huey|\barq\b")
_READS_MAX = 2000


def omitted_worker(source: Source, dependencies: Dependencies, manage: str) -> Iterator[str]:
    """`manage` is the path of Django's manage.py, or ""."""
    commands = procfile_commands(source)
    web = with_shell_scripts(source, commands.get("web", ""))
    if commands.keys() - {"web", "release"} or _WORKER.search(web):
        return
    for package, use, template in _QUEUES:
        if not dependencies.names(package) or ("{manage}" in template and not manage):
            continue
        for path, found in islice(_search(source, use), 1):
            roots = (manage.removesuffix("manage.py"), "src/")
            root = next((each for each in roots if each and path.startswith(each)), "")
            command = template.format(
                manage=manage,
                path=f"PYTHONPATH={root[:-1]} " if root else "",
                module=path[len(root) : -len(".py")].removesuffix("/__init__").replace("/", "."),
                name="".join(found.groups()),
            )
            yield guess(
                f"{path} uses a task queue, but no process runs its worker. To run one, set "
                f'`processes: [{{type: worker, command: "{command}"}}]` in manifest.yml.'
            )
            return


def _search(source: Source, pattern: str) -> Iterator[tuple[str, re.Match[str]]]:
    paths = sorted(filter(_MODULE.fullmatch, source.paths()), key=lambda x: (x.count("/"), x))
    for path in paths[:_READS_MAX]:
        if found := re.search(pattern, readable_text(source, path), re.MULTILINE | re.ASCII):
            yield path, found
