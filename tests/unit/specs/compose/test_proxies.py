"""A service that needs the Docker socket is reported, with the routes that replace a proxy."""

import json
import shlex
from pathlib import Path

import pytest

from diegod.cli.lrp.route_flags import set_routes
from diegod.models.validation import admission
from diegod.specs.compose.networking.traefik_rules import RuleError, hosts_and_paths
from diegod.specs.compose.project import ComposeProject
from tests.unit.specs.compose.projects import lrp, project

SOCKET = ["/var/run/docker.sock:/var/run/docker.sock:ro"]
RULE = "traefik.http.routers.web.rule"
PORT = "traefik.http.services.web.loadbalancer.server.port"
CLOSED = "--unset allow-from --allow-from 100::/128"


def converted(directory: Path, **services: object) -> ComposeProject:
    return project(directory, json.dumps({"services": services}))


def explanation(found: ComposeProject, service: str = "web") -> str:
    prefix = f"services.{service}."
    return " ".join(each.explanation for each in found.log.conversions if prefix in each.path)


@pytest.mark.parametrize(
    ("fields", "flags"),
    [
        ({"labels": {RULE: "Host(`a.example`)"}, "expose": [80]}, "--route a.example"),
        (
            {"labels": {RULE: "Host(`a.example`, `B.example`)", PORT: 3000}},
            "--route a.example=3000 --route b.example=3000",
        ),
        (
            {
                "labels": [
                    f"{RULE}=(Host(`a.example`) || Host(`b.example`)) && PathPrefix(`/x/`)",
                    f"{PORT}=81",
                ]
            },
            "--route a.example/x=81 --route b.example/x=81",
        ),
        (
            {
                "labels": {
                    RULE: "Host(`a.example`)",
                    "traefik.http.routers.web.service": "admin",
                    "traefik.http.services.admin.loadBalancer.server.port": 82,
                    PORT: 81,
                }
            },
            "--route a.example=82",
        ),
        ({"labels": {RULE: "PathPrefix(`/`)", PORT: 81}}, "--publish 80:81"),
        (
            {"labels": {"traefik.frontend.rule": "Host:a.example", "traefik.port": 81}},
            "--route a.example=81",
        ),
        (
            {"environment": {"VIRTUAL_HOST": "a.example, *.b.example", "VIRTUAL_PORT": 81}},
            "--route a.example=81 --route '*.b.example=81'",
        ),
        (
            {
                "labels": {
                    "caddy": "https://a.example",
                    "caddy.reverse_proxy": "/x/* {{upstreams 81}}",
                }
            },
            "--route a.example/x=81",
        ),
    ],
)
def test_the_suggested_command_creates_valid_routes(
    tmp_path: Path, fields: dict[str, object], flags: str
) -> None:
    found = converted(tmp_path, web={"image": "app", **fields})
    command = explanation(found).partition("run: ")[2].partition("  ")[0].strip()
    assert command.startswith(f"diegod lrp update web -d shop {flags}")
    assert found.log.breaking == [], "without the proxy, Docker does not route to it either"
    words, made = shlex.split(flags), lrp(found)
    given = {flag: words[1::2] if flag in words else None for flag in ("--route", "--publish")}
    assert made.ports
    set_routes(made, given["--route"], given["--publish"])
    assert list(admission.problems(made)) == []


def test_the_proxy_and_its_routes_are_breaking(tmp_path: Path) -> None:
    labels = {RULE: "Host(`a.example`)", "traefik.http.routers.web.middlewares": "auth"}
    found = converted(
        tmp_path,
        proxy={"image": "traefik:v3", "volumes": SOCKET},
        web={"image": "app", "labels": labels},
        hidden={"image": "app", "labels": {**labels, "traefik.enable": False}},
    )
    paths = [each.path for each in found.log.breaking]
    assert paths == ["services.proxy.volumes[0]", "services.web.labels"]
    assert "router replaces it" in explanation(found, "proxy")
    assert "cannot express the middlewares auth" in explanation(found)


def test_a_route_goes_to_the_owner_of_the_network(tmp_path: Path) -> None:
    web = {
        "image": "app",
        "network_mode": "service:vpn",
        "labels": {RULE: "Host(`a.example`)", PORT: 81},
    }
    found = converted(tmp_path, vpn={"image": "vpn"}, web=web)
    assert "lrp update vpn -d shop --route a.example=81" in explanation(found)
    assert [each.container_port for each in lrp(found, "vpn").ports] == [81]


@pytest.mark.parametrize("host", ["a.example; rm -rf x", "$$(id)", "a.example=1", ""])
def test_an_invalid_host_gets_no_command(tmp_path: Path, host: str) -> None:
    found = converted(tmp_path, web={"image": "app", "labels": {RULE: f"Host(`{host}`)"}})
    assert "A route cannot express" in explanation(found)
    assert "lrp update" not in explanation(found)


@pytest.mark.parametrize(
    "rule",
    [
        *("Host(`a`) && ClientIP(`10.0.0.0/8`)", "Host(`a`) && !PathPrefix(`/admin`)"),
        *(
            "Host(`a`) && Path(`/only`)",
            "HostRegexp(`.+`)",
            "Host(`a`",
            "Host(`a`))",
            "",
            "(" * 5000,
        ),
    ],
    ids=lambda rule: rule[:40],
)
def test_a_rule_is_never_widened(rule: str) -> None:
    with pytest.raises(RuleError):
        hosts_and_paths(rule)


@pytest.mark.parametrize(
    ("image", "hint"),
    [
        ("containrrr/watchtower", "compose pull"),
        ("portainer/portainer-ce:lts", "diegod dashboard"),
        ("nginxproxy/acme-companion", "[router.acme]"),
        ("nginxproxy/nginx-proxy:1.6", "router replaces it"),
        ("traefik/whoami", "remove the mount"),
    ],
)
def test_each_user_of_the_socket_gets_its_own_hint(tmp_path: Path, image: str, hint: str) -> None:
    [entry] = converted(tmp_path, web={"image": image, "volumes": SOCKET}).log.breaking
    assert hint in entry.explanation


def test_a_monitor_that_reads_the_data_directory_of_docker_is_reported(tmp_path: Path) -> None:
    volumes = ["/var/lib/docker/:/var/lib/docker:ro", "/var/lib/docker-data/app:/data"]
    [entry] = converted(tmp_path, web={"image": "cadvisor", "volumes": volumes}).log.breaking
    assert (entry.path, "metrics" in entry.explanation) == ("services.web.volumes[0]", True)


@pytest.mark.parametrize(
    ("settings", "flags"),
    [
        ({"redirectScheme.scheme": "https"}, "--https-redirect"),
        ({"stripprefix.prefixes": "/other, /api/"}, "--strip-prefix"),
        ({"compress": "true"}, "--compress"),
        (
            {"ipwhitelist.sourcerange": "10.0.0.1/8,::1"},
            "--allow-from 10.0.0.0/8 --allow-from ::1/128",
        ),
        ({"ratelimit.average": 6, "ratelimit.period": "1m"}, "--rate-limit 6/1m"),
        ({"basicauth.users": "ann:hash"}, "--basic-auth m"),
        ({"buffering.maxRequestBodyBytes": 2_000_000}, "--max-body 2m"),
        (
            {"headers.stsSeconds": 60, "headers.customResponseHeaders.Server": ""},
            "--hsts 60s --response-header Server:",
        ),
        ({"headers.customRequestHeaders.X-Name": "a b"}, "--request-header 'X-Name: a b'"),
        ({"stripprefix.prefixes": "/api/v1"}, ""),
        ({"retry.attempts": 2}, ""),
        ({"headers.accessControlAllowMethods": "GET"}, ""),
        ({"redirectregex.regex": "/.well-known/caldav", "redirectregex.replacement": "/dav"}, ""),
        ({"headers.customRequestHeaders.Authorization": "hash"}, CLOSED),
        ({"headers.allowedHosts": "b.example"}, CLOSED),
        ({"ipallowlist.sourcerange": "office"}, CLOSED),
        ({"ipallowlist.sourcerange": "10.0.0.0/8", "ipallowlist.ipstrategy.depth": 1}, CLOSED),
        ({"forwardauth.address": "http://auth"}, CLOSED),
        ({"digestauth.users": "ann:realm:hash"}, CLOSED),
        ({"plugin.geoblock.countries": "DE"}, CLOSED),
        ({"addprefix.prefix": "/public"}, CLOSED),
        ({"redirectregex.regex": "/admin", "redirectregex.replacement": "/"}, CLOSED),
        ({}, CLOSED),  # it is defined in another project
    ],
)
def test_a_middleware_becomes_flags_or_is_reported(
    tmp_path: Path, settings: dict[str, object], flags: str
) -> None:
    shared = {f"traefik.http.middlewares.m.{name}": value for name, value in settings.items()}
    shared["traefik.http.middlewares.all.chain.middlewares"] = "m@docker,all"
    labels = {
        RULE: "Host(`a.example`) && PathPrefix(`/api`)",
        PORT: 81,
        "traefik.http.routers.web.middlewares": "all",
    }
    found = converted(
        tmp_path, other={"image": "app", "labels": shared}, web={"image": "app", "labels": labels}
    )
    assert (
        command_of(found)
        == f"diegod lrp update web -d shop --route a.example/api=81 {flags}".strip()
    )
    assert ("cannot express the middlewares m" in explanation(found)) == (flags in ("", CLOSED))
    assert "hash" not in explanation(found)


def command_of(found: ComposeProject) -> str:
    [text] = [each.explanation for each in found.log.conversions if "run: " in each.explanation]
    return text.partition("run: ")[2]


def test_a_protected_route_is_added_before_the_route_that_would_expose_it(tmp_path: Path) -> None:
    labels = {
        RULE: "Host(`a.example`)",
        PORT: 81,
        "traefik.http.services.web.loadbalancer.sticky.cookie": True,
        "traefik.http.services.web.loadbalancer.server.scheme": "h2c",
        "traefik.http.routers.admin.rule": "Host(`a.example`) && PathPrefix(`/admin/`)",
        "traefik.http.routers.admin.middlewares": "office",
        "traefik.http.middlewares.office.ipallowlist.sourcerange": "10.0.0.0/8",
        "traefik.tcp.routers.db.rule": "HostSNI(`db.example`)",
        "traefik.tcp.routers.db.tls.passthrough": True,
        "traefik.tcp.services.db.loadbalancer.server.port": 443,
    }
    commands = command_of(converted(tmp_path, web={"image": "app", "labels": labels}))
    assert commands.replace("diegod lrp update web -d shop --route ", "").split(" && ") == [
        "a.example/admin=81 --sticky --protocol http2 --allow-from 10.0.0.0/8",
        "a.example=81 --sticky --protocol http2",
        "db.example=443 --protocol tls",
    ]


def test_a_route_in_the_extension_needs_no_command(tmp_path: Path) -> None:
    web = {"image": "app", "labels": {RULE: "Host(`a.example`)"}}
    found = converted(tmp_path, web={**web, "x-diegod": {"routes": ["a.example=80"]}})
    assert "lrp update" not in explanation(found)


def router(name: str, rule: str = "Host(`a.example`)", **settings: object) -> dict[str, object]:
    labels = {"rule": rule, **{key.replace("_", "."): value for key, value in settings.items()}}
    return {f"traefik.http.routers.{name}.{key}": value for key, value in labels.items()}


def closed_routes(found: ComposeProject) -> dict[str, bool]:
    """Return for each route of the printed commands whether it is closed."""
    commands = [shlex.split(each) for each in command_of(found).split(" && ")]
    return {
        words[at + 1].partition("=")[0]: [w for w in words if "/" in w][-1:] == ["100::/128"]
        for words in commands
        for at, word in enumerate(words)
        if word == "--route"
    }


ADMIN = "Host(`a.example`) && PathPrefix(`/admin`)"
SEGMENT = "Host(`a.example`) && PathPrefix(`/admin/`)"
EXACT = "Host(`a.example`) && Path(`/admin`)"
MIDDLEWARES = {
    "traefik.http.middlewares.lan.ipallowlist.sourcerange": "10.0.0.0/8",
    "traefik.http.middlewares.office.ipallowlist.sourcerange": "10.1.0.0/16",
    "traefik.http.middlewares.tls.redirectscheme.scheme": "https",
}
CADDY = {"caddy": "a.example", "caddy.reverse_proxy": "{{upstreams 80}}"}


@pytest.mark.parametrize(
    "labels",
    [
        router("web", middlewares="lan,sso@file"),
        router("web", middlewares="lan,office"),
        router("web", tls_options="clients@file"),
        router("web", entrypoints="vpn"),
        router("web") | router("tls", middlewares="sso@file"),
        router("web") | router("admin", EXACT, middlewares="lan"),
        router("web") | router("admin", "PathPrefix(`/administration`)", middlewares="lan"),
        router("web") | router("admin", ADMIN, service="noop@internal"),
        {"traefik.frontend.rule": "Host:a.example", "traefik.frontend.auth.basic": "ann:hash"},
        CADDY | {"caddy.forward_auth": "sso:9091"},
        CADDY | {"caddy.import": "private"},
        CADDY | {"caddy.tls.client_auth.mode": "require_and_verify"},
        CADDY | {"caddy_1": "a.example", "caddy_1.1_respond": "/admin/* 403"},
    ],
)
def test_a_protection_without_an_equivalent_closes_the_route(tmp_path: Path, labels) -> None:
    found = converted(tmp_path, web={"image": "app", "labels": labels | MIDDLEWARES})
    assert command_of(found).replace("=80", "").endswith(f"--route a.example {CLOSED}")
    assert "route set a.example --unset allow-from" in explanation(found)
    assert found.log.breaking == []


@pytest.mark.parametrize(
    ("labels", "closed"),
    [
        (router("web", entrypoints="vpn,websecure", tls_options="default"), {"a.example": False}),
        (
            router("web") | router("admin", SEGMENT, middlewares="sso@file"),
            {"a.example": False, "a.example/admin": True},
        ),
        (  # under Traefik, /admin.php is protected too
            router("web") | router("admin", ADMIN, middlewares="lan"),
            {"a.example": True, "a.example/admin": False},
        ),
        (
            router("web", ADMIN.replace("admin", "api"))
            | router("admin", ADMIN, middlewares="lan"),
            {"a.example/api": False, "a.example/admin": False},
        ),
        (
            router("web", middlewares="sso@file", priority=100) | router("admin", ADMIN),
            {"a.example": True, "a.example/admin": True},
        ),
        (
            router("web", "Host(`b.example`)") | router("admin", EXACT, middlewares="lan"),
            {"b.example": False},
        ),
        (
            router("web", entrypoints="web", middlewares="tls") | router("admin", ADMIN, tls=True),
            {"a.example/admin": False},
        ),
        (CADDY | {"caddy.encode": "gzip", "caddy.tls": "internal"}, {"a.example": False}),
    ],
)
def test_only_the_routes_that_were_protected_are_closed(tmp_path: Path, labels, closed) -> None:
    found = converted(tmp_path, web={"image": "app", "labels": labels | MIDDLEWARES})
    assert closed_routes(found) == closed


@pytest.mark.parametrize(
    "proxy",
    [
        {"image": "traefik", "command": ["--entryPoints.web.http.middlewares=sso@file"]},
        {"image": "traefik", "environment": {"TRAEFIK_ENTRYPOINTS_WEB_ADDRESS": "127.0.0.1:80"}},
        {"image": "nginxproxy/nginx-proxy", "volumes": ["./users:/etc/nginx/htpasswd"]},
        {"image": "nginxproxy/nginx-proxy", "volumes": ["/srv/rules:/etc/nginx/vhost.d:ro"]},
    ],
)
def test_a_protection_in_the_settings_of_the_proxy_closes_the_route(tmp_path: Path, proxy) -> None:
    web = {"labels": router("web", entrypoints="web"), "environment": {"VIRTUAL_HOST": "a.example"}}
    found = converted(tmp_path, proxy=proxy, web={"image": "app", **web})
    assert closed_routes(found) == {"a.example": True}


def test_an_internal_host_of_nginx_proxy_admits_only_private_addresses(tmp_path: Path) -> None:
    environment = {"VIRTUAL_HOST": "a.example", "NETWORK_ACCESS": "internal"}
    found = converted(tmp_path, web={"image": "app", "environment": environment})
    assert "--allow-from 10.0.0.0/8 --allow-from 172.16.0.0/12" in command_of(found)


@pytest.mark.parametrize("rule", ["Host(`a.example`)", ADMIN])
@pytest.mark.parametrize("options", [{}, {"allow_from": ["10.0.0.0/8"]}])
def test_a_route_in_the_extension_must_not_drop_a_protection(tmp_path: Path, rule, options) -> None:
    routes = [{"hostname": "a.example", "port": 80, **options}]
    web = {"labels": router("web", rule, middlewares="sso@file"), "x-diegod": {"routes": routes}}
    found = converted(tmp_path, web={"image": "app", **web})
    assert [x.path for x in found.log.breaking] == ([] if options else ["services.web.x-diegod"])
