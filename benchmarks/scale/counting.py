"""Counts the messages that the agents exchange with the BBS, by method."""

from diegod.rpc.channel import GrpcDialer


class CountingDialer(GrpcDialer):
    def __init__(self, credentials, counts):
        super().__init__(credentials)
        self._counts = counts

    async def call(self, address, method, *rest):
        self._counts[f"message {_name(method)}"] += 1
        return await super().call(address, method, *rest)

    def stream(self, address, method, *rest):
        return self._counted(super().stream(address, method, *rest), address, method)

    def duplex(self, address, method, *rest):
        return self._counted(super().duplex(address, method, *rest), address, method)

    async def _counted(self, replies, address, method):
        name = _name(method)
        self._counts[f"open {name} at {address}"] += 1
        try:
            async for reply in replies:
                self._counts[f"message {name}"] += 1
                yield reply
        finally:
            self._counts[f"open {name} at {address}"] -= 1


def _name(method):
    return method.name.rpartition(".")[2]
