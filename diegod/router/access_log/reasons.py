"""Explains why the router, and not an instance, responded to a request or aborted it. Pure.

HAProxy's termination state has two letters: what ended the request, and in which phase. Its manual
lists them under "Session state at disconnection".
"""

from http import HTTPStatus

_TEXTS = {
    "no_instance": "no ready instance",
    "connection_refused": "the instance refused the connection or is unreachable",
    "connect_timeout": "the connection to the instance timed out",
    "instance_closed": "the instance closed the connection without a response",
    "response_timeout": "the instance did not respond in time",
    "bad_response": "the response headers are too large or invalid",
    "response_aborted": "the instance closed the connection during the response",
    "idle_timeout": "the instance sent no data in time",
    "instance_removed": "the instance was removed during the request",
    "queue_timeout": "no instance became available in time",
    "queue_full": "too many requests were waiting for the restart of the instance",
    "bad_request": "the request is invalid, or its headers are too large",
    "client_timeout": "the client sent or read no data in time",
    "client_closed": "the client closed the connection",
    "router_overloaded": "the router ran out of memory, ports or file descriptors",
    "router_error": "the router could not process the request",
    "rejected": "the router rejected the request",
    "handshake_failed": "the TLS handshake failed, or the PROXY protocol header is invalid",
    # Rules set these words in the variable `txn.reason`.
    "rules_rejected": "HAProxy rejects the route's options. See diegod route ls",
    "misdirected": "the host name has TLS passthrough, and needs its own connection",
    "no_route": "no route matches the request",
    "maintenance": "the route is in maintenance mode",
    "auth_required": "the user name or password is missing or wrong",
    "auth_throttled": "the client sent too many wrong passwords",
    "auth_secret_unusable": "the route's basic auth secret is missing or invalid",
    "protected_path": "the path is protected by another route of the LRP",
    "allow_list": "the client's address is not allowed",
    "rate_limit": "the client exceeded the rate limit",
    "body_size": "the request body is too large",
    "length_required": "the route limits the body size, and the request has no Content-Length",
    "redirect": "the router redirected the request",
}
_OF_STATE = {
    "SC": "connection_refused",
    "sC": "connect_timeout",
    "SH": "instance_closed",
    "sH": "response_timeout",
    "PH": "bad_response",
    "SD": "response_aborted",
    "SL": "response_aborted",
    "PD": "response_aborted",
    "sD": "idle_timeout",
    "sQ": "queue_timeout",
}
_OF_CAUSE = {
    "C": "client_closed",
    "c": "client_timeout",
    "D": "instance_removed",
    "K": "instance_removed",
    "R": "router_overloaded",
    "I": "router_error",
}
#: For a rule that responded without setting `txn.reason`.
_OF_STATUS: dict[int, str] = {
    HTTPStatus.BAD_REQUEST: "bad_request",
    HTTPStatus.UNAUTHORIZED: "auth_required",
    HTTPStatus.REQUEST_ENTITY_TOO_LARGE: "body_size",
    HTTPStatus.REQUEST_URI_TOO_LONG: "bad_request",
    HTTPStatus.TOO_MANY_REQUESTS: "rate_limit",
    HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE: "bad_request",
}


def reason_of(
    status: int, state: str, word: str, *, has_route: bool, has_response: bool, has_instance: bool
) -> str:
    """Return the reason, or "" if the router only forwarded the response.

    `word` is the value of `txn.reason`.
    """
    if word:
        return word
    if state == "SC" and not has_instance:
        return "no_instance"
    if reason := _OF_STATE.get(state) or _OF_CAUSE.get(state[:1]):
        return reason
    if has_response and state[:1] != "P":
        return ""
    if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        return "router_error"
    if status == HTTPStatus.NOT_FOUND and not has_route:
        return "no_route"
    if status >= HTTPStatus.BAD_REQUEST:
        return _OF_STATUS.get(status, "rejected")
    return "redirect" if status >= HTTPStatus.MULTIPLE_CHOICES else ""


def reason_text(reason: str) -> str:
    return _TEXTS.get(reason) or reason.replace("_", " ")
