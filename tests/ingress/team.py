"""A cluster of three members that serves the dashboard, with a router and an identity provider."""

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.cookiejar import CookieJar
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit
from urllib.request import HTTPCookieProcessor, HTTPRedirectHandler, ProxyHandler, build_opener

from diegod.process.ports import free_ports
from tests.cluster.browser import Tab, node_modules
from tests.cluster.dev import dev_cluster, encrypted_store
from tests.cluster.pushed_app import install_plugin
from tests.cluster.router_process import router
from tests.cluster.terminal import Done, new_terminal
from tests.cluster.waiting import until
from tests.ingress.image import APPS, archive
from tests.ingress.page_socket import PageSocket
from tests.ingress.site import IMAGE, Response, Site
from tests.unit.router.self_signed import self_signed

#: Browsers resolve these names to loopback.
ZONE = "team.localhost"
HOST = f"dashboard.{ZONE}"
COOKIE = "__Host-diegod"
CLIENT_SECRET = "s3cr3t of the client"
WAIT_S = 90.0
#: Version 9 needs Node.js 22.
_PROVIDER = "oidc-provider@8"
_USERS = (
    ("ann", "--role", "operator", "-d", "shop", "--email", "ann@example.com"),
    ("rita", "--role", "reader", "--email", "rita@example.com"),
    ("blog-team", "--role", "operator", "-d", "blog", "--group", "blog-writers"),
)


class _StopAtDashboard(HTTPRedirectHandler):
    def redirect_request(self, request, file, code, message, headers, url):
        if url.startswith("https://"):
            raise _ReturnedError(url)
        return super().redirect_request(request, file, code, message, headers, url)


class _ReturnedError(Exception):
    """The provider has redirected to the dashboard."""


@dataclass
class Team:
    site: Site
    issuer: str
    clients: int = 0

    @property
    def url(self) -> str:
        return f"https://{HOST}:{self.site.https_port}"

    def new_address(self) -> None:
        """Switch to a new client address, which has not used up its rate limit."""
        self.clients += 1

    def request(self, path, cookie="", form=None, **headers) -> Response:
        """Send a request as the page would. With `form`, it is a POST."""
        own = {"Cookie": cookie, **self._address_header}
        if form is None:
            return self.site.request(HOST, path, headers=own | headers, tls=True)
        own |= {"Origin": self.url, "Content-Type": "application/json"}
        body = json.dumps(form)
        return self.site.request(
            HOST, path, method="POST", headers=own | headers, body=body, tls=True
        )

    def callback_of(self, url: str, account: str) -> str:
        """Log in at the provider, and return the URL to which it redirects."""
        handlers = (ProxyHandler({}), HTTPCookieProcessor(CookieJar()), _StopAtDashboard)
        browser = build_opener(*handlers)
        with browser.open(url) as login_page:
            try:
                browser.open(f"{login_page.url}?as={account}")
            except _ReturnedError as returned:
                return str(returned)
        raise AssertionError("the provider did not redirect to the dashboard")

    def proof_of(self, account: str) -> dict[str, str]:
        self.new_address()
        begun = self.request("/sign-in/begin", form={}).json
        query = dict(parse_qsl(urlsplit(self.callback_of(begun["url"], account)).query))
        return {"code": query["code"], "verifier": begun["verifier"]}

    def link_token(self, user: str) -> str:
        return self.site.run("user", "link", user).out.strip().rpartition("/")[2]

    def cookie(self, proof: dict[str, str]) -> str:
        self.new_address()
        response = self.request("/sign-in", form=proof)
        assert response.status == 200, response.body
        return response.headers["Set-Cookie"].partition(";")[0]

    def act(
        self, cookie: str, action: str, name: str, domain: str = "", **values: str
    ) -> list[dict]:
        """Return the events of an action. The last one has its result."""
        form = {"action": action, "name": name, "domain": domain, "values": values}
        with self.socket("/action", cookie) as socket:
            socket.send(form)
            return [*socket.events()]

    def socket(self, path: str, cookie: str, **headers: str) -> closing[PageSocket]:
        """Open a WebSocket as the page would."""
        own = {"Cookie": cookie, "Origin": self.url, **self._address_header}
        return closing(PageSocket(self.site.connect(HOST, tls=True), path, own | headers))

    def logs(self, path: str, cookie: str) -> list[dict]:
        """Return the events of a search in the logs."""
        with self.socket(f"/logs/{path}", cookie) as socket:
            return [*socket.events()]

    def forge(self, **forgery) -> None:
        build_opener(ProxyHandler({})).open(
            f"{self.issuer}/forge", json.dumps(forgery).encode()
        ).close()

    def push(self, directory: Path, *flags: str, has_bug: bool = False) -> Done:
        """Push apps/shop.py to the domain shop, as an app with the name of the directory."""
        directory.mkdir(exist_ok=True)
        source = (APPS / "shop.py").read_text()
        (directory / "shop.py").write_text(source.replace("BUG = False", f"BUG = {has_bug}"))
        (directory / "build.sh").write_text(
            "echo compiling shop.py; python3 -m py_compile shop.py\n"
        )
        (directory / "Procfile").write_text("web: python3 shop.py\n")
        terminal = self.site.dev.terminal
        terminal = terminal.with_environ(PYTHONPATH=str(terminal.home / "plugins"))
        words = ("push", str(directory), "-d", "shop", "--base-image", IMAGE, "-m", "64", *flags)
        return terminal.run(*words, timeout_s=2 * WAIT_S)

    async def sign_in(self, tab: Tab, account: str, page: str = "") -> None:
        self.new_address()
        await self.open(tab, page)
        await tab.click("Sign in with 127.0.0.1")
        await tab.click(account)

    async def sign_in_with_link(self, tab: Tab, user: str) -> None:
        await self.open(tab, f"sign-in/{self.link_token(user)}")
        await tab.click("Sign in with this link")
        await tab.shows("#account", user)

    async def open(self, tab: Tab, page: str = "") -> None:
        await self.trust(tab)
        await tab.open(f"{self.url}/#/{page}")

    async def trust(self, tab: Tab) -> None:
        await tab.tell("Security.setIgnoreCertificateErrors", ignore=True)
        await tab.tell("Network.enable")
        await tab.tell("Network.setExtraHTTPHeaders", headers=self._address_header)

    @property
    def _address_header(self) -> dict[str, str]:
        return {"X-Forwarded-For": f"192.0.2.{self.clients % 250 + 1}"}

    @contextmanager
    def served_at(self, host: str) -> Iterator[None]:
        try:
            self.site.run("config", "set", "dashboard.host", host)
            self.await_dashboard(host)
            yield
        finally:
            self.site.run("config", "set", "dashboard.host", HOST)
            self.await_dashboard()

    def await_dashboard(self, host: str = HOST) -> None:
        def responds() -> bool:
            return self.site.request(host, "/session", tls=True).status == 401

        until("the dashboard responds", responds, WAIT_S)


@contextmanager
def oidc_provider(port: int, *redirect_uris: str, quirk: str = "") -> Iterator[None]:
    modules = node_modules("oidc", _PROVIDER)
    script = Path(__file__).with_name("oidc_provider.mjs")
    environ = os.environ | {"NODE_PATH": str(modules), "QUIRK": quirk}
    command = ["node", str(script), str(port), *redirect_uris]
    with subprocess.Popen(command, env=environ, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert any(line == "ready\n" for line in process.stdout)
            yield
        finally:
            process.kill()


@contextmanager
def running_team(directory: Path) -> Iterator[Team]:
    certificates = directory / "certificates"
    certificates.mkdir(parents=True)
    (certificates / "site.pem").write_text(self_signed(f"*.{ZONE}", more=("localhost",)))
    terminal = new_terminal(directory / "home").with_environ(**encrypted_store(directory))
    http_port, https_port, provider_port = free_ports(3)
    callbacks = [f"https://{each}:{https_port}/sign-in/callback" for each in (HOST, "localhost")]
    settings = (f"https_port = {https_port}", 'trusted_proxies = ["127.0.0.1/32"]')
    own = ("[router]", f"certificates = {json.dumps(str(certificates))}")
    with (
        dev_cluster(terminal, "runc", "--members", "3") as dev,
        router(dev, directory, http_port, *settings, *own) as process,
        oidc_provider(provider_port, *callbacks),
    ):
        team = Team(
            Site(dev, process, https_port, certificates), f"http://127.0.0.1:{provider_port}"
        )
        team.site.run("image", "import", str(archive()), "--name", IMAGE)
        team.site.run("ca", "import", "--dir", str(dev.directory / "ca"))
        install_plugin(terminal.home / "plugins")
        for user in _USERS:
            team.site.run("user", "add", *user)
        until("the router is ready", process.is_ready)
        team.site.run("config", "set", "dashboard.oidc.issuer", team.issuer)
        team.site.run("config", "set", "dashboard.oidc.client_id", "diegod")
        team.site.run(
            "config", "set", "dashboard.oidc.client_secret", "-", given=CLIENT_SECRET.encode()
        )
        team.site.run("config", "set", "dashboard.host", HOST)
        team.await_dashboard()
        yield team
