"""Builds responses with the security headers, and reads the bodies of requests."""

import asyncio
import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from aiohttp import web

from diegod.models.deploy_errors import as_deploy_error
from diegod.models.errors import DomainError, Reason

#: The browser may run or display only our own files, and no text can become markup.
HEADERS = {
    "Content-Security-Policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
        "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
        "require-trusted-types-for 'script'; trusted-types 'none'"
    ),
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Cache-Control": "no-store",
}
_STATUSES = {
    ("POST", Reason.INVALID_REQUEST): 400,
    ("POST", Reason.PERMISSION_DENIED): 403,
    ("GET", Reason.PERMISSION_DENIED): 403,
    ("GET", Reason.RESOURCE_NOT_FOUND): 404,
    ("HEAD", Reason.RESOURCE_NOT_FOUND): 404,
}
BODY_S = 10.0


def plain(text: str, status: int) -> web.Response:
    return web.Response(text=text, status=status, headers=HEADERS)


def as_json(*forms: Mapping[str, Any], status: int = 200) -> web.Response:
    """Return a response with one JSON object on each line."""
    text = "".join(json.dumps(form, ensure_ascii=False) + "\n" for form in forms)
    return web.Response(text=text, status=status, content_type="application/json", headers=HEADERS)


def failure(request: web.Request, error: DomainError) -> web.Response:
    status = _STATUSES.get((request.method, error.reason), 502)
    return as_json({"error": as_deploy_error(error).message}, status=status)


async def begin_events(request: web.Request) -> web.StreamResponse:
    """Start a stream of server-sent events."""
    stream = web.StreamResponse(headers={**HEADERS, "Content-Type": "text/event-stream"})
    await stream.prepare(request)
    return stream


async def send(stream: web.StreamResponse, form: Mapping[str, Any], number: int = 0) -> None:
    """Send one server-sent event. The JSON has no line breaks, so it needs one data line."""
    named = f"id: {number}\n" if number else ""
    await stream.write(f"{named}data: {json.dumps(form, ensure_ascii=False)}\n\n".encode())


async def json_body(request: web.Request) -> Mapping[str, Any]:
    """Return the request's JSON object. Raises DomainError.

    The content type must be JSON, which a form on another site cannot send.
    """
    text = b""
    with suppress(TimeoutError):
        async with asyncio.timeout(BODY_S):
            text = await request.read()
    return json_object(text if request.content_type == "application/json" else b"")


def json_object(text: str | bytes) -> Mapping[str, Any]:
    """Raises DomainError."""
    with suppress(ValueError, RecursionError):
        if isinstance(found := json.loads(text), dict):
            return found
    raise DomainError(Reason.INVALID_REQUEST, "the request must contain a JSON object")
