"""The record protects a database from mistaken commands and from earlier clients."""

import pytest

from diegod.specs.databases.tool_bundle import TOOLS_VERSION
from tests.databases.records import check_mistaken_commands, kill_at, warnings
from tests.databases.recovery import insert, rows, volume_of

pytestmark = [pytest.mark.root, pytest.mark.cluster]


def test_a_database_survives_mistaken_commands_with_its_memory(db, earlier_db):
    run = db.cluster.run
    db.run("create", "jobs", "--engine", "valkey", "-m", "700")
    db.run("shell", "jobs", "--", "set", "first", "job")
    db.cluster.write("site", {"index.html": "hello"})
    db.cluster.push("site", "--db", "jobs", "-m", "16")
    for client in (db, earlier_db):
        check_mistaken_commands(client, "jobs", "site")
    assert db.cluster.dev.run("lrp", "update", "jobs", "--image", "debian:13-slim").status == 4

    run("lrp", "update", "jobs", "-m", "600", "-e", "NOTE=mine")
    run("lrp", "restart", "jobs")
    assert "Ready to accept" in run("logs", "jobs").out
    db.run("unbind", "jobs", "site")
    run("lrp", "rm", "jobs")
    assert db.run("show", "jobs", "-o", "json").record["state"] == "removed"
    assert db.run("create", "jobs", "-o", "json").record["memory_mb"] == 600
    assert db.run("shell", "jobs", "--", "get", "first").out == "job\n"


def test_old_tools_are_noted_and_do_not_return(db, earlier_db):
    def trial_has_new_tools():
        trial = f"trial_{volume_of(db, 'shop')}"
        shown = db.cluster.run("task", "schedule", "show", trial, "-o", "json")
        return f"database tools, version {TOOLS_VERSION}" in shown.out

    earlier_db.run("create", "shop", "-m", "128")
    (update,) = warnings(db, "database_outdated")
    assert "diegod db update shop" in earlier_db.cluster.run("status", "--check").out
    assert not trial_has_new_tools()
    db.run(*update)
    assert warnings(db, "database_outdated") == []

    done = earlier_db.attempt("update", "shop", "-m", "256")
    assert (done.status, "Use a current client" in done.err) == (4, True), done.shown
    assert db.cluster.dev.run("lrp", "rollback", "shop").status == 4
    earlier_db.run("create", "shop")
    assert trial_has_new_tools()
    earlier_db.run("rm", "shop")
    assert earlier_db.attempt("create", "shop").status == 4
    shown = db.run("create", "shop", "-o", "json").record
    assert (shown["tools_version"], shown["memory_mb"]) == (TOOLS_VERSION, 128)


def test_the_status_names_the_command_that_finishes_an_earlier_clients_restore(db, previous_db):
    db.run("create", "shop", "-m", "128")
    insert(db, "shop", 1)
    for number, finishing in enumerate((db, previous_db), 2):
        before = rows(db, "shop")
        kill_at(previous_db, "Restoring", "restore", "shop", "--as", "copy", "-m", "160")
        insert(db, "shop", number)
        assert "copy: incomplete" in db.cluster.run("status").out
        (command,) = warnings(db, "database_unfinished")
        assert " ".join(command) in db.run("show", "copy").out

        finishing.run(*command)

        assert (rows(db, "copy"), warnings(db, "database_unfinished")) == (before, [])
        db.run("rm", "copy", "--delete-data")


def test_a_restore_whose_task_is_gone_retains_its_options(db, previous_db):
    db.run("create", "shop", "-m", "128")
    insert(db, "shop", 1)
    flags = ("--as", "copy", "-m", "160", "--size", "3g")
    kill_at(previous_db, "Restoring", "restore", "shop", *flags)
    (task,) = (x for x in db.cluster.run("task", "ls", "-o", "name").out.split() if "restore" in x)
    db.cluster.dev.run("task", "wait", task)
    db.cluster.run("task", "rm", task)

    shown = db.run(*warnings(db, "database_unfinished")[0], "-o", "json").record

    assert (shown["memory_mb"], shown["operation"], rows(db, "copy")) == (160, "", [1])
    assert "3072" in db.cluster.run("volume", "show", shown["volume"], "-o", "json").out
