"""The server's options, and the version of the tools."""

from hashlib import sha256
from pathlib import Path

import diegod_mariadb
from diegod_mariadb.engine import MARIADB
from diegod_mariadb.settings import server_options, setting_objection


def test_changed_tools_have_a_new_version():
    files = sorted(Path(diegod_mariadb.__file__).parent.glob("*.py"))
    digest = sha256("".join(each.read_text("utf-8") for each in files).encode()).hexdigest()[:12]
    assert (MARIADB.tools_version, digest) == (2, "b91ddc6c2f3e"), "raise the version"


def test_an_operator_can_change_the_defaults_but_not_the_durability():
    assert "--max_connections=7" in server_options(192, {"max_connections": "7"})
    assert not setting_objection("max_connections", "7")
    for name in ("innodb_flush_log_at_trx_commit", "enforce_storage_engine", "init_file"):
        assert "durability" in setting_objection(name, "0")
    assert setting_objection("max-connections", "7") == "write it as max_connections"
