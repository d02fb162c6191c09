"""Builds the health checks of an app's process type. Pure."""

from diegod.v1.app_pb2 import AppProcess
from diegod.v1.definition_pb2 import (
    Check,
    CheckDefinition,
    HttpCheck,
    HttpRoute,
    LrpDefinition,
    TcpCheck,
)

#: An app often loads its code during its first request.
_FIRST_RESPONSE_TIMEOUT_MS = 10_000
_HTTP_TIMEOUT_MS = 5000
_PORT_CHECKS = (AppProcess.PORT, AppProcess.HTTP)


def checks_port(process: AppProcess) -> bool:
    return process.health_check in _PORT_CHECKS or process.readiness_check in _PORT_CHECKS


def check_definition(process: AppProcess, port: int, *, serves_http: bool) -> CheckDefinition:
    """Return the checks. `port` is 0 for a process that does not listen."""
    checks = CheckDefinition()
    if not port:
        return checks
    if process.health_check != AppProcess.PROCESS:
        check = _check(process.health_check, port, process.health_check_path)
        _set_times(check, process.health_check_timeout_ms, process.health_check_interval_ms)
        checks.checks.append(check)
    if process.health_check == AppProcess.DEFAULT and serves_http:
        # Servers such as gunicorn listen before they load the app, which may then fail.
        any_response = HttpCheck(port=port, path="/", statuses=["200-599"])
        checks.startup_checks.add(http_check=any_response, timeout_ms=_FIRST_RESPONSE_TIMEOUT_MS)
    if process.readiness_check in _PORT_CHECKS:
        check = _check(process.readiness_check, port, process.readiness_check_path)
        _set_times(check, process.readiness_check_timeout_ms, process.readiness_check_interval_ms)
        checks.readiness_checks.append(check)
    return checks


def has_default_checks(web: LrpDefinition) -> bool:
    """Whether no user has chosen a check, in the release or on the LRP."""
    port = web.ports[0].container_port if web.ports else 0
    default = check_definition(AppProcess(), port, serves_http=True)
    checks = web.check_definition
    return (
        [each.http_check for each in checks.startup_checks]
        == [each.http_check for each in default.startup_checks]
        and [each.tcp_check for each in checks.checks]
        == [each.tcp_check for each in default.checks]
        and not checks.readiness_checks
    )


def start_page_request(web: LrpDefinition) -> HttpCheck | None:
    """Return the request that a router sends for the app's URL. None: it does not serve HTTP/1.

    Without the host name, Django and Rails reject a request before the app's own code runs.
    """
    port = web.ports[0].container_port if web.ports else 0
    routes = [x for x in web.routes.http if x.protocol == HttpRoute.HTTP1 and not x.redirect_to]
    route = next((each for each in routes if each.port == port), None)
    if route is None and not (port and has_default_checks(web)):
        return None
    route = route or HttpRoute(hostname="localhost")
    return HttpCheck(
        port=port,
        path="/" if route.strip_prefix else route.path or "/",
        host=route.hostname.replace("*", "www"),
        # Some apps send a browser their error page with status 200.
        headers={"X-Forwarded-Proto": "https", "Accept": "*/*"},
        statuses=["200-499"],
    )


def _check(kind: AppProcess.HealthCheck.ValueType, port: int, path: str) -> Check:
    if kind != AppProcess.HTTP:
        return Check(tcp_check=TcpCheck(port=port))
    # Without the header, an app that enforces HTTPS responds with a redirect.
    request = HttpCheck(port=port, path=path or "/", headers={"X-Forwarded-Proto": "https"})
    return Check(http_check=request, timeout_ms=_HTTP_TIMEOUT_MS)


def _set_times(check: Check, timeout_ms: int, interval_ms: int) -> None:
    if timeout_ms:
        check.timeout_ms = timeout_ms
    if interval_ms:
        check.interval_ms = interval_ms
