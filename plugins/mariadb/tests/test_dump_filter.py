"""The filter adapts the statements of the old server, and changes no row."""

import re
from contextlib import suppress

import pytest
from diegod_mariadb import statements
from diegod_mariadb.dump_filter import DumpFilter
from diegod_mariadb.statements import Gap, Splitter
from hypothesis import given
from hypothesis import strategies as st

from diegod.database_tools.api import DatabaseToolError

VIEW = b"CREATE DEFINER=`root`@`%` VIEW v AS SELECT 1;\n"
_OWN_STATEMENT = re.compile(
    rb"SELECT 'diegod-|SET (character_set_c|sql_mode = regexp|@diegod_)|COMMIT|UNLOCK|ALTER DATAB"
)
_PARTS = [*b"""' " ` \\ /* /*! /*M! */ - # ; $$ . ( a a.a""".split(), b"-- ", b"\r\n", b"\n", b" "]
_STATEMENTS = [b"USE a;", b"DELIMITER $$\n", b"CREATE EVENT e ", b"CREATE TABLE ", b"FROM ", VIEW]
scripts = st.lists(st.sampled_from(_PARTS + _STATEMENTS)).map(b"".join)


def script_of(dump, only=""):
    return b"".join(DumpFilter(iter([dump]), only).script())


def split(script):
    """Return the statements."""
    found = []
    for each in Splitter().split(iter([script])):
        if not isinstance(each, Gap):
            found.append(each.text if each.is_first else found.pop() + each.text)
    return found


def filtered(dump, only=""):
    """Return the statements that come from the dump."""
    return [each for each in split(script_of(dump, only)) if not _OWN_STATEMENT.match(each)]


@pytest.mark.parametrize(
    "definer",
    [b"`a``b`@`%`", b"'a'@'10.0.0.%'", b'"a"@"b"', b"a@localhost", b"`role`", b"CURRENT_USER()"],
)
@pytest.mark.parametrize(
    "statement",
    [
        b"/*!50001 CREATE ALGORITHM=UNDEFINED */\n/*!50013 %b SQL SECURITY DEFINER */",
        b"/*!50003 CREATE*/ /*!50017 %b*/ /*!50003 TRIGGER t */",
        b"CREATE OR REPLACE ALGORITHM=MERGE %b VIEW v AS SELECT 'DEFINER=a@b'",
        b"CREATE -- it's\n  ALGORITHM = MERGE\n  %b\nVIEW v",
    ],
)
def test_a_definer_is_removed(statement, definer):
    assert filtered(statement % (b"DEFINER=" + definer) + b";") == [statement % b""]


@pytest.mark.parametrize(
    "script",
    [
        b"UPDATE t SET\ndefiner = 'a';\n",
        b"DELIMITER $$\nCREATE PROCEDURE p() BEGIN\nDROP DATABASE app_x;\nEND$$\nDELIMITER ;\n",
        b"SELECT * FROM t\nUSE INDEX (i);\n",
        b"/* it's\n" + VIEW + b"*/\n",
        b"CREATE TABLE t (`ENGINE=MERGE` int COMMENT 'ENGINE=MERGE /*!50705');\n",
        b"INSERT INTO t VALUES ('" + b"\\'" * 600_000 + b"\r\n" + VIEW + b"');\n",
        b"INSERT INTO t VALUES ('a" + b"\\'" * 600_000 + b"\r\n" + VIEW + b"');\n",
    ],
    ids=range(7),
)
def test_other_text_remains_and_the_filter_continues_after_it(script):
    assert filtered(script + VIEW) == split(script) + filtered(VIEW)


def test_a_statement_without_a_body_also_ends_at_a_semicolon():
    script = b"DELIMITER $$\r\nUSE a; DROP VIEW v;\n" + VIEW.replace(b";", b"$$")
    assert filtered(script) == [b"DROP VIEW v", *filtered(VIEW)]


def test_a_backslash_is_no_escape_in_some_modes():
    script = b"/*!50003 SET sql_mode = 'NO_BACKSLASH_ESCAPES' */ ;\nSELECT '\\';\n"
    assert b"DEFINER" not in script_of(script + VIEW)


def test_skipped_statements_leave_their_lines():
    script = b"SET @@GLOBAL.GTID_PURGED='a:1,\nb:2';\nUSE `mysql`;\nDROP TABLE user;\nUSE a;\nDO 1;"
    assert filtered(script) == [b"DO 1"]
    assert script_of(script).split(b"\n")[5].startswith(b"DO 1;")


def test_one_of_several_databases_must_be_selected():
    script = b"USE `a`;\nCREATE TABLE x (n int);\nUSE `b`;\nCREATE TABLE y (n int);\n"
    assert filtered(script, "b") == [b"CREATE TABLE y (n int)"]
    for only, why in (("", "such as a and b"), ("c", "It has: a, b")):
        with pytest.raises(DatabaseToolError, match=why):
            filtered(script, only)


@pytest.mark.parametrize(
    "header",
    [b"USE shop;", b"-- Host: h    Database: shop", b"-- Datenbank: `shop`", b"# Database: shop"],
)
@pytest.mark.parametrize(
    "statement",
    [
        b"INSERT INTO %b.t (a) VALUES ('shop.t')",
        b"CREATE VIEW v AS SELECT %b.t.a, %b.f(1), @shop.a FROM t, %b.u /* shop.t */",
        b"CREATE VIEW v AS SELECT shop.a, trim('a' FROM shop.b) FROM (%b.shop JOIN %b.t)",
        b"CREATE TRIGGER t AFTER INSERT ON %b.shop FOR EACH ROW UPDATE %b.t shop SET shop.a = 1",
        b"INSERT INTO shop SELECT 1 ON DUPLICATE KEY UPDATE shop.a = 1",
    ],
)
def test_the_old_name_is_replaced_only_where_it_means_the_database(header, statement):
    old, new = (statement.replace(b"%b", each) for each in (b"shop", b"`app`"))
    assert filtered(b"%b\n%b;" % (header, old)) == [new]


def test_only_supplies_the_name_that_a_dump_lacks():
    event = b"CREATE EVENT e DO DELETE FROM shop.t;"
    with pytest.raises(DatabaseToolError, match=r"the event e at line 1 .* --only shop"):
        filtered(event)
    assert filtered(event, "shop") == [b"CREATE EVENT e DO DELETE FROM `app`.t"]


@pytest.mark.parametrize(
    ("start", "end"),
    [
        (b"-- Adminer 5.3.0 MariaDB 11.8.2 dump\n", b"-- 2025-06-01 10:00:00 UTC\n"),
        (b"SET @OLD_UNIQUE_CHECKS=@@UNIQUE_CHECKS;\n", b"SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS;"),
        (b"/*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@x */;", b"SET CHARACTER_SET_CLIENT=@OLD_X;"),
    ],
)
def test_a_dump_is_truncated_wherever_its_rows_are_cut(start, end):
    rows = b"INSERT INTO t VALUES\n(1,'a;'),\n(2,'b');\n/* c */ DO 1;\n"
    script_of(2 * (start + rows + end))
    for length in range(len(rows) + 1):
        with pytest.raises(DatabaseToolError, match="truncated"):
            script_of(start + rows[:length])


@given(scripts)
def test_no_value_is_changed(value):
    quoted = value.replace(b"\\", b"\\\\").replace(b"'", b"''")
    for start in (b"INSERT INTO t VALUES", b"CREATE TABLE t SELECT", b"CREATE EVENT e DO SELECT"):
        statement = b"%b ('%b')" % (start, quoted)
        assert filtered(b"USE a;%b;%b" % (statement, VIEW)) == [statement, *filtered(VIEW)]


@given(st.lists(st.sampled_from(_PARTS)).map(b"".join), st.integers(1, 9))
def test_statements_do_not_depend_on_where_a_long_line_is_split(text, size):
    def result():
        with suppress(DatabaseToolError):
            return split(b"DO " + text.replace(b"\r", b"").replace(b";", b";\nDO ") + b"\n;")

    whole = result()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(statements, "PART_BYTES", size)
        assert result() == whole


@given(scripts | st.binary())
def test_any_input_retains_its_number_of_lines(script):
    with suppress(DatabaseToolError):
        assert script_of(script).count(b"\n") == script.count(b"\n") + 2
