"""Who may see the dashboard."""

import pytest

from diegod.dashboard.auth import Admission, is_for_us
from diegod.world.ids import SeededIds


def test_a_link_works_once() -> None:
    admission = Admission(SeededIds(1))
    assert not admission.uses("")
    token = admission.new_token()
    assert not admission.uses(token[:-1])
    assert admission.uses(token)
    assert not admission.uses(token)


def test_a_new_link_makes_the_one_before_void() -> None:
    admission = Admission(SeededIds(1))
    before, after = admission.new_token(), admission.new_token()
    assert not admission.uses(before)
    assert admission.uses(after)


def test_the_cookie_is_no_token_and_needs_to_be_whole() -> None:
    admission = Admission(SeededIds(1))
    token = admission.new_token()
    assert admission.knows(admission.cookie)
    assert not any(admission.knows(each) for each in ("", token, admission.cookie[:-1], "é\udc80"))


@pytest.mark.parametrize(
    "host",
    ["127.0.0.1", "127.0.0.1:8893", "localhost:1", "LOCALHOST", "[::1]", "[::1]:80", "127.0.0.2"],
)
def test_addresses_of_this_machine(host: str) -> None:
    assert is_for_us(host)


@pytest.mark.parametrize(
    "host",
    [
        *("", ":80", "evil.example", "evil.example:8893", "127.0.0.1.evil.example", "10.0.0.1"),
        *("localhost.evil.example", "[::1", "[::1]x", "[fe80::1]", "127.0.0.1:80:80", "::1"),
    ],
)
def test_any_other_name_may_be_of_a_stranger(host: str) -> None:
    assert not is_for_us(host)
