"""Environment files are parsed by the rules in Compose's documentation."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from diegod.models import limits
from diegod.specs.env_files import read_environment

OWN = {"HOME": "/home/a", "EMPTY": ""}


def value(text: str) -> str:
    variables, problems = read_environment(f"OTHER=o\nVAR={text}\n", OWN)
    assert problems == []
    return variables["VAR"]


@pytest.mark.parametrize(
    ("text", "read"),
    [
        ("VAL", "VAL"), ('"VAL"', "VAL"), ("'VAL'", "VAL"), ("", ""), ('""', ""),
        ("VAL # comment", "VAL"), ("VAL# not a comment", "VAL# not a comment"), ("# comment", ""),
        ('"VAL # not a comment"', "VAL # not a comment"), ('"VAL" # comment', "VAL"),
        ("'$OTHER'", "$OTHER"), ("'${OTHER}'", "${OTHER}"),
        (r"'Let\'s go!'", "Let's go!"), (r'"{\"hello\": \"json\"}"', '{"hello": "json"}'),
        (r'"some\tvalue\\"', "some\tvalue\\"), (r"'some\tvalue'", r"some\tvalue"),
        (r"some\tvalue", r"some\tvalue"), ('"two\nlines"', "two\nlines"),
        ("ends with a blank ", "ends with a blank"), ("'ends with a blank '", "ends with a blank "),
        ("a=b", "a=b"), ("O'Neil", "O'Neil"), (r"C:\new", r"C:\new"), ("a\u0085b", "a\u0085b"),
        ("$OTHER-${HOME}", "o-/home/a"), ("$$OTHER", "$OTHER"), (r'"\$OTHER"', "$OTHER"),
        ("5$ or $5", "5$ or $5"), ("${NO:-x}", "x"), ("${EMPTY-x}", ""), ("${EMPTY:-x}", "x"),
        ("${NO:-${NO:-$OTHER}}", "o"), ("${OTHER:+y}", "y"), ("${NO+y}", ""), ("${OTHER?no}", "o"),
    ],
)  # fmt: skip
def test_values_are_parsed_as_in_compose(text: str, read: str) -> None:
    assert value(text) == read


def test_each_form_of_assignment_is_parsed() -> None:
    text = "# head\n\nexport A=1\nexport\tB = 2\n C: 3\nHOME\nA=4 # again\n"
    assert read_environment(text, OWN) == ({"A": "4", "B": "2", "C": "3", "HOME": "/home/a"}, [])


@pytest.mark.parametrize(
    ("line", "found"),
    [
        ("NOBODY", "NOBODY is not set in the current environment; write NOBODY=VALUE"),
        ("A=${NO:?say who}", "NO is required: say who"),
        ("A=${NO/a/b}", "${NO/a/b} is not supported; use a form such as ${NAME:-default}"),
        ("A=${NO", "${ has no closing }"),
        ("A=${1}", "${ is not followed by a name; write $$ for a literal $"),
        ('A="x', 'missing closing quote "'),
        ('A="x"y', 'unexpected text after the closing "'),
        ("=x", '"=…" is not NAME=VALUE'),
        ("\u200bA=x", '\u200bA: "\u200bA" is not a valid environment variable name'),
        ("set A=x", '"set A=…" is not NAME=VALUE'),
        ("A B=x", '"A B=…" is not NAME=VALUE'),
        ("1A=x", '1A: "1A" is not a valid environment variable name'),
        ("DIEGOD_X=1", "DIEGOD_X: is reserved"),
    ],
)
def test_each_problem_is_reported_with_its_line_and_parsing_continues(
    line: str, found: str
) -> None:
    variables, problems = read_environment(f"\nB=1\n{line}\nC=2\n", OWN)
    assert [each.line for each in problems] == [3]
    assert problems[0].message.startswith(found)
    assert {"B": "1", "C": "2"}.items() <= variables.items()


@pytest.mark.parametrize(
    ("text", "read"), [("a-$NO", "a-"), ('"${NO}\n$NO"', "\n"), ("${EMPTY:-$NO}", "")]
)
def test_an_unset_variable_is_empty_and_reported_once_per_value(text: str, read: str) -> None:
    variables, problems = read_environment(f"A=1\nB={text}\nC=2\n", OWN)
    assert variables == {"A": "1", "B": read, "C": "2"}
    assert [(each.line, each.refused) for each in problems] == [(2, False)]
    assert problems[0].message.startswith("$NO is not set, so an empty string is used; ")


def test_variable_expansion_is_limited() -> None:
    lines = ["A0=xxxxxxxxxx", *(f"A{n + 1}=" + f"$A{n}" * 10 for n in range(9))]
    variables, problems = read_environment("\n".join(lines), {})
    assert (
        problems[0].message == f"the value expands to more than {limits.ARGUMENT_BYTES_MAX} bytes"
    )
    assert max(len(each) for each in variables.values()) <= limits.ARGUMENT_BYTES_MAX


ALPHABET = st.sampled_from([*"AB=:#$'\"\\{}-?+ \t\n", "export ", "${A", "é", "\u0085"])


@pytest.mark.integration
@settings(max_examples=200, derandomize=True)
@given(st.lists(ALPHABET, max_size=40).map("".join))
def test_any_text_is_parsed_or_rejected_with_a_line_number(text: str) -> None:
    _, problems = read_environment(text, {"A": "1"})
    assert all(1 <= each.line <= text.count("\n") + 1 for each in problems)


@settings(max_examples=100, derandomize=True)
@given(st.text(st.characters(exclude_categories=["Cs"], exclude_characters="\0\r'\\")))
def test_a_single_quoted_value_is_literal(text: str) -> None:
    assert value(f"'{text}'") == text
