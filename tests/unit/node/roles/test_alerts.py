"""Sends alerts with the real library to the test's own mail and web servers."""

import json
import re
import sys
import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from socketserver import StreamRequestHandler, ThreadingTCPServer
from urllib.parse import urlsplit

import pytest
from apprise.manager_plugins import NotificationManager

from diegod.config.schema import AlertsSettings
from diegod.node.roles.alerts import NamedAddresses, addresses_of, digest_of, public_name, tell
from diegod.process.statuses import StartError
from diegod.telemetry.notifier import native, without_secrets
from tests.repo.tree import ROOT

PASSWORD = "correct-horse"


@dataclass
class Servers:
    mail_port: int = 0
    web_port: int = 0
    mails: list[str] = field(default_factory=list)
    posts: list[tuple[str, dict[str, object]]] = field(default_factory=list)


@pytest.fixture(scope="module")
def servers() -> Iterator[Servers]:
    """Loopback mail and web servers. The mail server rejects each login, echoing the password."""
    seen = Servers()

    class Mail(StreamRequestHandler):
        def handle(self) -> None:
            self.say("220 here")
            for line in self.rfile:
                word = line.decode().strip().upper().partition(" ")[0]
                if word == "DATA":
                    self.say("354 go on")
                    lines = iter(self.rfile.readline, b".\r\n")
                    seen.mails.append(b"".join(lines).decode())
                answers = {
                    "EHLO": "250-here\r\n250 AUTH PLAIN LOGIN",
                    "AUTH": f"535 {PASSWORD} is wrong",
                }
                self.say(answers.get(word, "250 ok"))

        def say(self, line: str) -> None:
            self.wfile.write(f"{line}\r\n".encode())

    class Web(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["content-length"]))
            seen.posts.append((self.path, json.loads(body)))
            self.send_response(500 if "broken" in self.path else 200)
            self.end_headers()

        def log_message(self, *words: object) -> None:
            """Suppress the request log."""

    ThreadingTCPServer.daemon_threads = True
    place = ("127.0.0.1", 0)
    with ThreadingTCPServer(place, Mail) as mail, ThreadingHTTPServer(place, Web) as web:
        seen.mail_port, seen.web_port = mail.server_address[1], web.server_address[1]
        for server in (mail, web):
            threading.Thread(target=server.serve_forever, daemon=True).start()
        yield seen
        web.shutdown()
        mail.shutdown()


@pytest.mark.integration
async def test_an_alert_is_sent_by_mail(servers: Servers) -> None:
    address = f"mailto://127.0.0.1:{servers.mail_port}?from=d@example.com&to=ops@example.com"
    assert (
        await tell(
            address,
            "prod: cell cell-1 is missing: it has stopped sending heartbeats",
            "since noon — or so",
        )
        == ""
    )
    (mail,) = servers.mails
    assert "Subject: prod: cell cell-1 is missing: it has stopped sending heartbeats" in mail
    assert "To: ops@example.com" in mail


@pytest.mark.integration
async def test_an_alert_is_posted_to_a_web_server(servers: Servers) -> None:
    address = f"http://127.0.0.1:{servers.web_port}/hook?team=a"
    assert await tell(address, "a <b>title</b>", "first\n\nsecond") == ""
    path, post = servers.posts[-1]
    assert path == "/hook?team=a"
    assert (post["title"], post["message"]) == ("a <b>title</b>", "first\n\nsecond")


@pytest.mark.integration
async def test_a_failure_reports_its_cause_without_the_password(servers: Servers) -> None:
    mail = f"mailto://bob:{PASSWORD}@127.0.0.1:{servers.mail_port}?from=d@e.org&to=o@e.org"
    web = f"http://127.0.0.1:{servers.web_port}/broken/{PASSWORD}"
    sender = NamedAddresses([mail, web, "nobody-knows://x"])
    said = [await sender.send(each, "title", "text") for each in sender.addresses]
    assert all(said)
    assert "535" in said[0]
    assert "500" in said[1]
    assert PASSWORD not in "".join([*said, *sender.addresses])


def test_addresses_come_from_the_settings_and_from_a_file(tmp_path: Path) -> None:
    file = tmp_path / "addresses"
    file.write_text("# mail\nmailtos://bob:pw@example.com?to=a@b.org\n\nmailto:ann@example.com\n")
    settings = AlertsSettings(to=("mailto:ann@example.com",), to_file=str(file))
    found = addresses_of(settings)
    assert found == ["mailto:ann@example.com", "mailtos://bob:pw@example.com?to=a@b.org"]
    assert [public_name(each) for each in found] == [found[0], "mailtos://example.com"]


@pytest.mark.parametrize("line", ["bob:hunter2", "mailto:hunter2", "https:/hunter2"])
def test_an_invalid_line_is_reported_without_its_content(tmp_path: Path, line: str) -> None:
    file = tmp_path / "addresses"
    file.write_text(f"mailto:ann@example.com\n{line}\n")
    with pytest.raises(StartError) as refused:
        addresses_of(AlertsSettings(to_file=str(file)))
    assert f"{file}:2 " in refused.value.message
    assert line not in refused.value.message


def test_a_digest_distinguishes_addresses_and_ignores_passwords() -> None:
    one = digest_of("mailtos://bob:one@example.com?to=a@b.org&pass=x")
    assert one == digest_of("mailtos://bob:two@example.com?to=a@b.org&pass=y")
    assert one != digest_of("mailtos://bob:one@example.com?to=c@b.org")


@pytest.mark.parametrize(
    "address",
    [
        "tgram://123456789:hunter2hunter2/12315544",
        "pbul://o.hunter2hunter2",
        "pover://user@hunter2hunter2",
    ],
)
def test_a_token_in_place_of_a_host_is_a_secret(address: str) -> None:
    said = f"Max retries exceeded with url: /bot{urlsplit(address).netloc}/sendMessage"
    assert "hunter2" not in without_secrets(said, address)
    assert "Max retries" in without_secrets(said, address)
    assert public_name(address) == f"{urlsplit(address).scheme}://…"


async def test_a_notifier_that_cannot_start_returns_an_error_without_raising(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(sys, "executable", "/no/such/program")
    assert "cannot start the notifier process" in await tell(
        "mailto:ann@example.com", "title", "text"
    )


@pytest.mark.integration
def test_apprise_supports_every_scheme_in_the_guide() -> None:
    listed = set(re.findall(r"`(\w+)://", (ROOT / "docs/howto/alerts.md").read_text()))
    schemes = {urlsplit(native(f"{each}://example.com")).scheme for each in listed}
    assert "workflows" in schemes
    assert [each for each in schemes if each not in NotificationManager()] == []
