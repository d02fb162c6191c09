"""The filter removes the statements of the old server, and changes no row."""

from contextlib import suppress

import pytest
from diegod_mariadb.dump_filter import DumpFilter
from diegod_mariadb.quotes import still_open
from hypothesis import given
from hypothesis import strategies as st

from diegod.database_tools.api import DatabaseToolError

END = b"\n;\nCOMMIT;\n"
VIEW = b"CREATE DEFINER=`root`@`%` VIEW v AS SELECT 1;\n"
_PARTS = [
    b"'",
    b'"',
    b"`",
    b"\\",
    b"/*",
    b"/*!",
    b"/*M!",
    b"*/",
    b"-",
    b"-- ",
    b"#",
    b"\r\n",
    b"\n",
]
scripts = st.lists(st.sampled_from([*_PARTS, b"a", b"USE a;", b"DELIMITER $$", VIEW])).map(b"".join)


def filtered(script, only=""):
    return b"".join(DumpFilter(only).filtered(iter([script]))).removesuffix(END)


@pytest.mark.parametrize(
    "definer",
    [b"`a``b`@`%`", b"'a'@'10.0.0.%'", b'"a"@"b"', b"a@localhost", b"`role`", b"CURRENT_USER()"],
)
@pytest.mark.parametrize(
    "line",
    [
        b"/*!50013 %b SQL SECURITY DEFINER */",
        b"/*!50003 CREATE*/ /*!50017 %b*/ /*!50003 TRIGGER t",
        b"CREATE OR REPLACE ALGORITHM=MERGE %b VIEW v AS SELECT 'DEFINER=a@b'",
    ],
)
def test_a_definer_is_removed(line, definer):
    assert filtered(line % (b"DEFINER=" + definer)) == line % b""


@pytest.mark.parametrize(
    "script",
    [
        b"UPDATE t SET\ndefiner = 'a';\n",
        b"DELIMITER $$\nCREATE PROCEDURE p() BEGIN\nDROP DATABASE app_x;\nEND$$\nDELIMITER ;\n",
        b"USE app; INSERT INTO t VALUES (1);\n",
        b"SELECT * FROM t\nUSE INDEX (i);\n",
        b"/* it's\n" + VIEW + b"*/\n",
        b"INSERT INTO t VALUES ('" + b"\\'" * 300_000 + b"\r\n" + VIEW + b"');\n",
        b"INSERT INTO t VALUES ('a" + b"\\'" * 300_000 + b"\r\n" + VIEW + b"');\n",
    ],
    ids=range(7),
)
def test_other_text_remains_and_the_filter_continues_after_it(script):
    assert filtered(script + VIEW) == script + filtered(VIEW)


def test_a_backslash_is_no_escape_in_some_modes():
    script = b"/*!50003 SET sql_mode = 'NO_BACKSLASH_ESCAPES' */ ;\nSELECT '\\';\n"
    assert filtered(script + VIEW) == script + filtered(VIEW)


def test_skipped_statements_leave_their_lines():
    script = b"SET @@GLOBAL.GTID_PURGED='a:1,\nb:2';\nUSE `mysql`;\nDROP TABLE user;\nUSE a;\nDO 1;"
    assert filtered(script) == b"\n\n\n\n\nDO 1;"


def test_one_of_several_databases_must_be_selected():
    script = b"USE `a`;\nCREATE TABLE x (n int);\nUSE `b`;\nCREATE TABLE y (n int);\n"
    assert filtered(script, "b").strip() == b"CREATE TABLE y (n int);"
    for only, why in (("", "such as a and b"), ("c", "It has: a, b")):
        with pytest.raises(DatabaseToolError, match=why):
            filtered(script, only)


@given(scripts)
def test_no_value_is_changed(value):
    quoted = value.replace(b"\\", b"\\\\").replace(b"'", b"''")
    script = b"INSERT INTO t VALUES ('%b');\n" % quoted
    assert filtered(script + VIEW) == script + filtered(VIEW)


@given(scripts, scripts)
def test_the_state_does_not_depend_on_where_a_script_is_split(first, second):
    whole, split = (still_open(x + second + b" \n") for x in (first, still_open(first)))
    assert whole[:1] == split[:1]


@given(scripts | st.binary())
def test_any_input_retains_its_number_of_lines(script):
    with suppress(DatabaseToolError):
        output = b"".join(DumpFilter().filtered(iter([script])))
        assert output.count(b"\n") == script.count(b"\n") + END.count(b"\n")
