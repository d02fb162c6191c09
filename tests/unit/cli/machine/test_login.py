"""`diegod login`: the mistakes that it reports before it sends anything."""

import pytest

from diegod.cli.machine.login import _parse
from diegod.cli.terminal.errors import NO_ANSWER, REFUSED, USAGE
from diegod.process.ports import free_ports


@pytest.mark.parametrize(
    ("typed", "origin", "token"),
    [
        ("Dashboard.Example.com", "https://dashboard.example.com", ""),
        (" HTTPS://dashboard.example.com:443/\r\n", "https://dashboard.example.com", ""),
        (
            "https://dashboard.example.com:8443/#/app/shop/web",
            "https://dashboard.example.com:8443",
            "",
        ),
        ("https://bücher.example/#/sign-in/0a1b", "https://xn--bcher-kva.example", "0a1b"),
    ],
)
def test_an_address_can_be_typed_or_pasted(typed, origin, token):
    assert _parse(typed)[1:] == (origin, token)


@pytest.mark.parametrize("typed", ["http://example.com/#/sign-in/s3cr3t", "a b", "example.com/x"])
def test_another_address_is_rejected_without_showing_a_token(run, typed):
    result = run("login", typed)
    assert (result.status, "HTTPS address" in result.err, "s3cr3t" in result.err) == (
        USAGE,
        True,
        False,
    )


def test_the_first_login_needs_an_address(run):
    result = run("login")
    assert (result.status, "diegod login dashboard.example.com" in result.err) == (USAGE, True)


@pytest.mark.integration
def test_a_context_with_a_certificate_is_not_replaced(run, home):
    run("ca", "init", "--cluster", "prod", "--dir", str(home / "ca"))
    run("ca", "issue", "user", "ann", "--dir", str(home / "ca"), "--out", str(home / "ann"))
    closed = f"127.0.0.1:{free_ports(1)[0]}"
    assert (
        run("context", "add", "mine", "--address", closed, "--cert", str(home / "ann")).status == 0
    )
    result = run("login", closed, "--context", "mine")
    assert (result.status, "has a certificate" in result.err) == (REFUSED, True)
    result = run("login", closed)
    assert (result.status, "cannot reach the dashboard" in result.err) == (NO_ANSWER, True)
