"""Source rules that no linter checks: docstrings, banned calls and vague names."""

import ast
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from diegod.models.cluster.oldest_release import OLDEST_RELEASE
from tests.repo import tree
from tests.repo.sources import imported, module_docstring

VAGUE_NAMES = {"utils", "util", "helpers", "helper", "common", "misc"}


@dataclass(frozen=True)
class Ban:
    """A banned module or dotted call. `allowed_in` is the only directory that may use it."""

    name: str
    instead: str
    allowed_in: str = ""


IMPORTS = (
    Ban("pickle", "protobuf messages; unpickling runs code"),
    Ban("marshal", "protobuf messages"),
    Ban("shelve", "the LMDB store"),
    Ban("time", "a `Clock`, or an argument `now`", "diegod/world"),
    Ban("random", "an `Ids`", "diegod/world"),
    Ban("secrets", "an `Ids`", "diegod/world"),
    Ban("uuid", "an `Ids`", "diegod/world"),
)
CALLS = (
    Ban("os.system", "subprocess with a list"),
    Ban("os.popen", "subprocess with a list"),
    Ban("subprocess.getoutput", "subprocess.run with a list"),
    Ban("subprocess.getstatusoutput", "subprocess.run with a list"),
    Ban("asyncio.create_subprocess_shell", "asyncio.create_subprocess_exec"),
    Ban("datetime.now", "a `Clock`", "diegod/world"),
    Ban("datetime.utcnow", "a `Clock`", "diegod/world"),
    Ban("datetime.datetime.now", "a `Clock`", "diegod/world"),
)


#: This module replaces `diegod.world` in a database's container, which lacks that package.
CONTAINER_SYSTEM = "diegod/database_tools/system.py"
#: The modules that start a process without `world/programs.py`. Such a process outlives the call,
#: uses the user's terminal, or is supervised with its own limits.
STARTS_PROCESSES = {
    "diegod/world/programs.py",
    "diegod/world/async_programs.py",
    "diegod/cellruntime/container_access/files.py",
    "diegod/cellruntime/images/tools.py",
    "diegod/cellruntime/volumes/backups/freezer.py",
    "diegod/cli/dev.py",
    "diegod/client/ssh/tunnel.py",
    CONTAINER_SYSTEM,
    "diegod/cli/upgrade/packages.py",
    "diegod/node/member_parts/dashboard.py",
    "diegod/node/plugin_store/activation.py",
    "diegod/node/setup/init_cluster.py",
    "diegod/node/supervisor/supervise.py",
    "diegod/oci/exec_parent.py",  # the agent limits its start, and kills it
    "diegod/oci/processes.py",
    "plugins/gvisor/diegod_gvisor/prerequisites.py",  # it may import only public names
    "plugins/windows_hcs/diegod_windows_hcs/launching.py",
}


def violations(source: str, name: str) -> list[str]:
    """Return one line for each ban that `source`, the content of file `name`, violates."""
    module = ast.parse(source)
    found = [*_imports(module, name), *_calls(module, name), *_silent_handlers(module)]
    return [f"{name}:{line} {what}" for line, what in sorted(found)]


def _imports(module: ast.Module, name: str) -> Iterator[tuple[int, str]]:
    for line, what in imported(module):
        for ban in IMPORTS:
            if what.partition(".")[0] == ban.name and not _may(ban, name):
                yield line, f"imports {ban.name}; use {ban.instead}"


def _calls(module: ast.Module, name: str) -> Iterator[tuple[int, str]]:
    for node in ast.walk(module):
        if not isinstance(node, ast.Call):
            continue
        called = _dotted_name(node.func)
        for ban in CALLS:
            if called == ban.name and not _may(ban, name):
                yield node.lineno, f"calls {ban.name}; use {ban.instead}"
        if any(word.arg == "shell" and _is_true(word.value) for word in node.keywords):
            yield node.lineno, "passes shell=True; use a list"


def _dotted_name(node: ast.expr) -> str:
    if isinstance(node, ast.Attribute):
        return f"{_dotted_name(node.value)}.{node.attr}"
    return getattr(node, "id", "?")


def _is_true(value: ast.expr) -> bool:
    return not (isinstance(value, ast.Constant) and value.value is False)


def _silent_handlers(module: ast.Module) -> Iterator[tuple[int, str]]:
    for node in ast.walk(module):
        if isinstance(node, ast.ExceptHandler) and _is_broad(node) and _does_nothing(node):
            yield node.lineno, "swallows every exception; name the ones that are meant"


def _is_broad(handler: ast.ExceptHandler) -> bool:
    return handler.type is None or ast.unparse(handler.type) in {"Exception", "BaseException"}


def _does_nothing(handler: ast.ExceptHandler) -> bool:
    return all(isinstance(step, ast.Pass | ast.Continue) for step in handler.body)


def _may(ban: Ban, name: str) -> bool:
    if (ban.name, name) == ("time", CONTAINER_SYSTEM):
        return True
    return bool(ban.allowed_in) and name.startswith(ban.allowed_in + "/")


def test_each_module_has_a_docstring() -> None:
    silent = [tree.name_of(path) for path in tree.our_modules() if not module_docstring(path)]
    assert silent == []


def test_the_product_uses_no_banned_import_or_call() -> None:
    found = [
        violation
        for path in tree.product_modules()
        for violation in violations(path.read_text(encoding="utf-8"), tree.name_of(path))
    ]
    assert found == []


def test_only_the_listed_modules_start_processes_directly() -> None:
    starts = re.compile(r"subprocess\.(run|Popen|call|check_\w+)[(,]|create_subprocess_exec\(")
    found = {
        tree.name_of(each) for each in tree.product_modules() if starts.search(each.read_text())
    }
    assert found == STARTS_PROCESSES


def test_only_code_for_the_previous_release_is_marked_and_each_format_check_is() -> None:
    """Each release deletes the marked code of its predecessor."""
    mark = f"For {OLDEST_RELEASE} only"
    for path in [*tree.product_modules(), *tree.ROOT.glob("diegod/**/*.proto")]:
        text = path.read_text(encoding="utf-8")
        assert set(re.findall(r"For \d+\.\d+ only", text)) <= {mark}, path
        if re.search(r"(?m)^ +.*[<>=]=? FORMAT_\d", text):
            assert mark in text, path


def test_no_module_has_a_vague_name() -> None:
    vague = [
        tree.name_of(path)
        for path in tree.our_modules()
        if VAGUE_NAMES & set(path.relative_to(tree.ROOT).with_suffix("").parts)
    ]
    assert vague == []


def test_the_source_checks_find_modules() -> None:
    assert tree.ROOT / "diegod/world/clock.py" in tree.product_modules()
    assert Path(__file__) in tree.our_modules()


@pytest.mark.parametrize(
    "source",
    [
        "import pickle",
        "from pickle import loads",
        "import time",
        "import os.path, uuid",
        "run('ls', shell=True)",
        "run('ls', shell=flag)",
        "os.system('ls')",
        "at = datetime.now(UTC)",
        "try:\n    f()\nexcept Exception:\n    pass",
        "for x in y:\n    try:\n        f()\n    except:\n        continue",
    ],
)
def test_each_ban_detects_a_violation(source: str) -> None:
    assert len(violations(source, "diegod/rpc/server.py")) == 1


@pytest.mark.parametrize(
    "source",
    [
        "import os",
        "from . import time",
        "run(['ls'], shell=False)",
        "except_ = Exception",
        "self.clock.time()",
    ],
)
def test_no_ban_rejects_valid_code(source: str) -> None:
    assert violations(source, "diegod/rpc/server.py") == []


def test_a_banned_import_is_allowed_only_in_its_wrapper_package() -> None:
    assert violations("import time", "diegod/world/clock.py") == []
    assert violations("import time", "diegod/worldly.py") != []
