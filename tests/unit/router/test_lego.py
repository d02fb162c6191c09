"""The command lines of lego 5, against a stand-in: Debian and conda-forge have no lego 5.

The stand-in treats flags and accounts as lego 5.3 does. `test_lego_dns.py` orders from a real CA
with whichever lego is in PATH.
"""

import sys
from pathlib import Path

import pytest

from diegod.router.lego import Lego, OrderError
from diegod.world import background

_LEGO_5 = """
import sys
from pathlib import Path

words, ca = sys.argv[1:], Path(__file__).with_name("account-key")
if words == ["run", "--help"]:
    sys.exit(print("OPTIONS: --accept-tos"))
if words[0].startswith("-"):
    sys.exit("Incorrect Usage: flag provided but not defined")
flag = lambda name: words[words.index(name) + 1]
with Path(__file__).with_name("calls").open("a") as calls:
    print(words[words[0] == "accounts"], file=calls)
if flag("--server") != "https://ca.example.com:8443/dir":
    sys.exit("ERROR a text of a later version")
account = Path(flag("--path"), "accounts/ca.example.com_8443/a@b.test")
if words[:2] == ["accounts", "register"]:
    ca.write_text("a generated key")
elif words[:2] == ["accounts", "keyrollover"]:
    if input() == "Y" and ca.exists():
        ca.write_text(Path(flag("--private-key")).read_text())
else:
    key = "a generated key"
    if (account / "account.json").exists():
        key = (account / "a@b.test.key").read_text()
        if not ca.exists() or ca.read_text() != key:
            sys.exit("ERROR acme: error: 400 :: urn:ietf:params:acme:error:accountDoesNotExist")
    Path(flag("--path"), "certificates").mkdir()
    Path(flag("--path"), "certificates", flag("--domains") + ".pem").write_text("for " + key)
"""


@pytest.fixture
def calls(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The file in which the stand-in lists its commands."""
    program = tmp_path / "lego"
    program.write_text(f"#!{sys.executable}{_LEGO_5}")
    program.chmod(0o755)
    monkeypatch.setattr(background, "find_program", lambda name: str(program))
    return tmp_path / "calls"


async def test_the_routers_key_is_registered_once_and_used_for_every_order(calls: Path) -> None:
    lego = Lego("a@b.test", "https://ca.example.com:8443/dir")
    for hostname in ("one.test", "two.test"):
        assert await lego.order(hostname, b"our key") == "for our key"
    assert calls.read_text().split() == ["run", "register", "keyrollover", "run", "run"]


async def test_an_unknown_error_is_reported_and_registers_no_account(calls: Path) -> None:
    with pytest.raises(OrderError, match="a text of a later version"):
        await Lego("a@b.test", "https://other.example.com/dir").order("one.test", b"our key")
    assert calls.read_text().split() == ["run"]
