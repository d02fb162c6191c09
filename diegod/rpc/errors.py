"""Converts errors to gRPC statuses and back, with one table for both directions.

The details are a google.rpc.Status (ErrorInfo with Diego's reason, BadRequest with every problem),
so clients in any language can read them. `applied` states whether a write took effect.
"""

from collections.abc import Sequence

import grpc
from google.protobuf.any_pb2 import Any
from google.rpc.error_details_pb2 import BadRequest, ErrorInfo, RetryInfo
from google.rpc.status_pb2 import Status

from diegod.models.errors import DomainError, Problem, Reason
from diegod.rpc.stream_age import TOO_OLD_KEY, StreamTooOldError

DETAILS_KEY = "grpc-status-details-bin"
ERROR_DOMAIN = "diegod"
#: HTTP/2 headers are limited to 8 KiB. Encoding grows details by a third, and can triple text.
_DETAILS_BYTES_MAX = 4096
_TEXT_BYTES_MAX = 768
_MESSAGE_BYTES_MAX = 2048

_CODES: dict[Reason, grpc.StatusCode] = {
    Reason.INVALID_REQUEST: grpc.StatusCode.INVALID_ARGUMENT,
    Reason.RESOURCE_NOT_FOUND: grpc.StatusCode.NOT_FOUND,
    Reason.RESOURCE_EXISTS: grpc.StatusCode.ALREADY_EXISTS,
    Reason.RESOURCE_CONFLICT: grpc.StatusCode.ABORTED,
    Reason.PERMISSION_DENIED: grpc.StatusCode.PERMISSION_DENIED,
    Reason.UNAUTHENTICATED: grpc.StatusCode.UNAUTHENTICATED,
    Reason.MACHINE_REMOVED: grpc.StatusCode.UNAUTHENTICATED,
    Reason.NOT_LEADER: grpc.StatusCode.UNAVAILABLE,
    Reason.UNAVAILABLE: grpc.StatusCode.UNAVAILABLE,
    Reason.UNKNOWN_OUTCOME: grpc.StatusCode.UNKNOWN,
    Reason.COMPACTED: grpc.StatusCode.OUT_OF_RANGE,
    Reason.UNIMPLEMENTED: grpc.StatusCode.UNIMPLEMENTED,
    Reason.RESOURCE_EXHAUSTED: grpc.StatusCode.RESOURCE_EXHAUSTED,
}

#: Statuses that gRPC itself returns before the request reaches a handler.
_NOT_CARRIED_OUT = (
    grpc.StatusCode.UNAUTHENTICATED,
    grpc.StatusCode.PERMISSION_DENIED,
    grpc.StatusCode.INVALID_ARGUMENT,
)
#: gRPC's messages for an oversized request, as opposed to an oversized reply.
_REQUEST_TOO_LARGE = ("SERVER: Received message larger", "CLIENT: Sent message larger")


class NotConnectedError(DomainError):
    """No connection was established. gRPC does not report whether TCP or TLS has failed."""


def code_of(error: DomainError) -> grpc.StatusCode:
    """Return an error's gRPC status code. Unlisted reasons map to FAILED_PRECONDITION."""
    return _CODES.get(error.reason, grpc.StatusCode.FAILED_PRECONDITION)


def details_of(error: DomainError) -> tuple[tuple[str, bytes]]:
    """Return an error's trailing metadata. Problems that do not fit are omitted."""
    message = _cut(error.message, _MESSAGE_BYTES_MAX)
    status = Status(code=code_of(error).value[0], message=message)
    info = ErrorInfo(reason=error.reason.value, domain=ERROR_DOMAIN)
    info.metadata["applied"] = error.applied
    if error.leader_address:
        info.metadata["leader"] = error.leader_address
    _pack(status, info)
    if error.retry_after_s:
        retry = RetryInfo()
        retry.retry_delay.FromMilliseconds(int(error.retry_after_s * 1000))
        _pack(status, retry)
    violations = BadRequest()
    for problem in error.problems:
        violations.field_violations.add(field=problem.path, description=problem.message)
        if status.ByteSize() + violations.ByteSize() > _DETAILS_BYTES_MAX:
            del violations.field_violations[-1]
            break
    if violations.field_violations:
        _pack(status, violations)
    return ((DETAILS_KEY, status.SerializeToString()),)


def text_of(error: DomainError) -> str:
    """Return the error text for clients that do not read the details."""
    return _cut(error.message, _TEXT_BYTES_MAX)


def error_of(call: grpc.aio.AioRpcError, address: str) -> DomainError:
    """Convert a failed gRPC call to a DomainError."""
    for key, value in call.trailing_metadata() or ():
        if key == DETAILS_KEY and isinstance(value, bytes):
            return _decoded(Status.FromString(value))
        if key == TOO_OLD_KEY:
            return StreamTooOldError()
    return _without_details(call, address)


def _pack(status: Status, detail: ErrorInfo | BadRequest | RetryInfo) -> None:
    packed = Any()
    packed.Pack(detail)
    status.details.append(packed)


def _decoded(status: Status) -> DomainError:
    info, violations, retry = ErrorInfo(), BadRequest(), RetryInfo()
    for detail in status.details:
        if detail.Is(ErrorInfo.DESCRIPTOR):
            detail.Unpack(info)
        elif detail.Is(BadRequest.DESCRIPTOR):
            detail.Unpack(violations)
        elif detail.Is(RetryInfo.DESCRIPTOR):
            detail.Unpack(retry)
    problems: Sequence[Problem] = [
        Problem(v.field, v.description) for v in violations.field_violations
    ]
    return DomainError(
        _reason(info.reason),
        status.message,
        problems=problems,
        leader_address=info.metadata.get("leader", ""),
        retry_after_s=retry.retry_delay.ToMilliseconds() / 1000,
    )


def _reason(name: str) -> Reason:
    try:
        return Reason(name)
    except ValueError:  # a newer server sent an unknown reason, so the outcome is unknown
        return Reason.UNKNOWN_OUTCOME


def _without_details(call: grpc.aio.AioRpcError, address: str) -> DomainError:
    """Convert an error from gRPC itself.

    The outcome is unknown, unless the request cannot have reached a handler.
    """
    code, text = call.code(), call.details() or ""
    if code is grpc.StatusCode.DEADLINE_EXCEEDED:
        return DomainError(Reason.UNKNOWN_OUTCOME, f"{address} did not answer in time")
    if code is grpc.StatusCode.UNIMPLEMENTED:
        return DomainError(
            Reason.UNIMPLEMENTED, f"{address} runs an older version of diegod: {text}"
        )
    if text.startswith(_REQUEST_TOO_LARGE):
        return DomainError(Reason.INVALID_REQUEST, f"the request is too large ({text})")
    if code in _NOT_CARRIED_OUT:
        return DomainError(Reason.PERMISSION_DENIED, f"{address}: {text}")
    if code is grpc.StatusCode.UNAVAILABLE and _never_connected(text):
        return NotConnectedError(
            Reason.UNAVAILABLE, f"no answer from {address} ({_shortened(text)})"
        )
    return DomainError(
        Reason.UNKNOWN_OUTCOME, f"lost the connection to {address} during a call ({text})"
    )


def _cut(text: str, size: int) -> str:
    return text.encode()[:size].decode(errors="ignore")


def _never_connected(text: str) -> bool:
    return "failed to connect to all addresses" in text or "Connection refused" in text


def _shortened(text: str) -> str:
    """Reduce gRPC's nested error message to its last and most specific part."""
    return "connection refused" if "Connection refused" in text else text.rpartition("; ")[2]
