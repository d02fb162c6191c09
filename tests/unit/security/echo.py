"""A real gRPC server that returns each caller's principal, and a client for it."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import grpc

from diegod.security.identity import principal_from_auth_context

_PATH = "/echo.Echo/Who"


async def _return_principal(_: bytes, context: grpc.aio.ServicerContext[bytes, bytes]) -> bytes:
    return str(principal_from_auth_context(context.auth_context())).encode()


@asynccontextmanager
async def serving(credentials: grpc.ServerCredentials | None) -> AsyncIterator[int]:
    """Run a server on 127.0.0.1 and yield its port. Without credentials, it uses plaintext."""
    server = grpc.aio.server(options=[("grpc.so_reuseport", 0)])
    handlers: dict[str, grpc.RpcMethodHandler[Any, Any]] = {
        "Who": grpc.unary_unary_rpc_method_handler(_return_principal)
    }
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("echo.Echo", handlers),))
    if credentials is None:
        port = server.add_insecure_port("127.0.0.1:0")
    else:
        port = server.add_secure_port("127.0.0.1:0", credentials)
    await server.start()
    try:
        yield port
    finally:
        await server.stop(None)


async def call(port: int, credentials: grpc.ChannelCredentials, host: str = "127.0.0.1") -> str:
    """Open a new connection, and return the principal that the server sees."""
    options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
    async with grpc.aio.secure_channel(f"{host}:{port}", credentials, options) as channel:
        method: Any = channel.unary_unary(_PATH)
        answer: bytes = await method(b"", timeout=5.0)
    return answer.decode()
