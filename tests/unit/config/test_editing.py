"""Changing one value of a settings file."""

import tomllib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.config.editing import with_value


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("# top\n[a]\n  k = 'x' # why\nj = 1\n", '# top\n[a]\n  k = "new" # why\nj = 1\n'),
        ('[a]\nk = [\n "x",\n "y",\n]\n[b]\nk = 1', '[a]\nk = "new"\n[b]\nk = 1'),
        ("a.k = 1\n", 'a.k = "new"\n'),
        ("a.j = 1\n", 'a.j = 1\na.k = "new"\n'),
        ("[a]\nj = 1\n", '[a]\nj = 1\nk = "new"\n'),
        ("a = { k = 1, j = 1 }", 'a = { k = "new", j = 1 }'),
        ("[b]\n", '[b]\n\n[a]\nk = "new"\n'),
    ],
)
def test_the_rest_of_the_file_is_preserved(before, after):
    assert with_value(before, "a", "k", "new") == after


LINES = [
    "[a]",
    "[b]",
    "[a.c]",
    "a.j = 1",
    "k = 1",
    "k = [\n1]",
    "a = { k = 1 }",
    "# k = 1",
    "s = '''\n[a]\nk = 2\n'''",
]


@given(st.lists(st.sampled_from(LINES), unique=True).map("\n".join))
def test_an_edit_changes_only_its_key(text):
    try:
        before = tomllib.loads(text)
    except tomllib.TOMLDecodeError:
        return
    edited = with_value(text, "a", "k", "new")
    assert tomllib.loads(edited) == {**before, "a": {**before.get("a", {}), "k": "new"}}
