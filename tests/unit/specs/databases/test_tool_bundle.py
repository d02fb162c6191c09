"""The tools are one file, from which Python runs each program by its released name."""

import subprocess
import sys
from dataclasses import replace
from hashlib import sha256

import pytest

from diegod.database_tools.layout import TOOLS
from diegod.engines.postgres import POSTGRES
from diegod.engines.registry import engine_named
from diegod.engines.valkey import VALKEY
from diegod.models.databases.servers import tool_command, tools_version
from diegod.models.limits import DEFINITION_BYTES_MAX
from diegod.models.validation.admission import problems
from diegod.specs.databases.definitions import server_definition, updated_server
from diegod.specs.databases.members import make_member
from diegod.specs.databases.tool_bundle import TOOLS_VERSION, mount_plugin_tools, tool_sources
from diegod.status.valkey_fault import transaction_alarms
from diegod.v1.record_pb2 import DesiredLrp

IMAGE = "docker://image"


def server(engine=POSTGRES):
    return server_definition("shop", "db", engine, IMAGE, 512)


def unbundled(engine):
    """Return a server whose files have the layout of release 0.5."""
    lrp = server(engine)
    del lrp.volume_mounted_files[:]
    for path, text in [*tool_sources()][:31]:
        lrp.volume_mounted_files.add(path=TOOLS + path, content=text)
    return lrp


def test_changed_tools_have_a_new_version():
    digest = sha256(repr([*tool_sources()]).encode()).hexdigest()[:12]
    assert (TOOLS_VERSION, digest) == (7, "e85d221c1fb6"), (
        "raise TOOLS_VERSION, and record both here"
    )


def test_a_member_has_space_for_the_users_files():
    earlier = unbundled(POSTGRES)
    earlier.volume_mounted_files.add(path="/etc/words", content="mine")
    member = updated_server(earlier, IMAGE, 512)
    make_member(member)
    assert not problems(member)
    assert member.ByteSize() < DEFINITION_BYTES_MAX // 2
    own, _bundle = member.volume_mounted_files
    assert (own.content, tools_version(member)) == ("mine", TOOLS_VERSION)


def test_an_update_retains_later_tools():
    later = server()
    later.volume_mounted_files[0].content = "# diegod database tools, version 1000\n"
    assert updated_server(later, IMAGE, 512) == later


def test_an_update_replaces_only_a_plugins_earlier_tools():
    engine = engine_named("mariadb")
    lrp = server(engine)
    for given, expected in ((2, 2), (1, 2), (3, 3)):
        mount_plugin_tools(lrp, replace(engine, tools_version=given))
        _, file = lrp.volume_mounted_files
        assert file.content.startswith(f"# engine tools, version {expected}\n")
    assert not problems(lrp)


@pytest.mark.integration
def test_python_runs_the_programs_from_the_bundle_alone(tmp_path):
    def python(*arguments):
        command, variables = [sys.executable, *arguments], {"PYTHONPATH": f"{tmp_path}{TOOLS}"}
        return subprocess.run(command, env=variables, capture_output=True, text=True).stderr

    (bundle,) = server().volume_mounted_files
    file = tmp_path / bundle.path.lstrip("/")
    file.parent.mkdir(parents=True)
    file.write_text(bundle.content)
    released = ("roles", "wal_queue", "takeover", "conversion")  # clients of 0.5 run these
    for module in (*released, "serve", "members.serve", "restore", "import_dump"):
        assert python("-SPc", f"from diegod.database_tools.{module} import main") == ""
    traceback = python(*tool_command("roles")[1:])
    assert 'database_tools/roles.py", line' in traceback
    assert "missing 2 required positional arguments" in traceback


@pytest.mark.parametrize(
    ("definition", "commands"),
    [
        (unbundled(VALKEY), ["diegod db update db -d shop"]),
        (updated_server(unbundled(VALKEY), IMAGE, 512), []),
        (unbundled(POSTGRES), []),
    ],
)
def test_only_valkey_with_unbundled_tools_loses_transactions(definition, commands):
    lrp = DesiredLrp(process_guid="db", domain="shop", definition=definition)
    assert [each.command for each in transaction_alarms([lrp])] == commands
