"""Over real gRPC, a rejected command is known not to have started."""

import asyncio

import grpc

from diegod.client.remote_program import RemoteProgram
from diegod.models.errors import DomainError, Reason
from diegod.v1.container_pb2 import ExecBeginning, ExecRequest


class OneMember:
    def __init__(self, channel):
        self.call = channel.stream_stream("/test/Exec", ExecRequest.SerializeToString)

    async def duplex(self, name, requests):
        try:
            async for reply in self.call(requests):
                yield reply
        except grpc.aio.AioRpcError as error:
            raise DomainError(Reason.FAILED, error.details()) from None


async def reject(requests, context):
    await anext(requests)
    await context.abort(grpc.StatusCode.UNAVAILABLE, "the agent is restarting")


async def error_of_command(member):
    program = RemoteProgram(member, ExecBeginning(), 1.0)
    for _ in range(20):
        await program.write_input(b"input")
    [error] = await asyncio.gather(anext(aiter(program)), return_exceptions=True)
    return error.message


async def test_input_does_not_hide_the_reason_of_a_rejection():
    handlers = {"Exec": grpc.stream_stream_rpc_method_handler(reject)}
    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler("test", handlers)])
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()
    try:
        options = [("grpc.enable_http_proxy", 0), ("grpc.enable_retries", 0)]
        async with grpc.aio.insecure_channel(f"127.0.0.1:{port}", options) as channel:
            messages = {await error_of_command(OneMember(channel)) for _ in range(100)}
    finally:
        await server.stop(None)
    assert messages == {"the agent is restarting"}
