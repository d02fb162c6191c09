"""Backend suite: two backends on one cell, for a backend with `Capabilities.shares_cell`."""

from contextlib import AsyncExitStack
from ipaddress import ip_network
from pathlib import Path
from tempfile import TemporaryDirectory

from diegod.contracts.backend import ContainerBackend, HostFacts, Owner
from diegod.contracts.network import SupportsClusterNetwork
from diegod.testing.backend_bench import WITNESS, BackendFactory, Bench
from diegod.testing.capability_skips import declared
from diegod.testing.suite_fixtures import SuiteFixtures


class SharedCellSuite(SuiteFixtures):
    """A subclass must add the fixture `named_factory`.

    That factory uses the state directory `X/owner.host.backend_name`, with one X for all names.
    """

    async def test_two_backends_share_a_cell(
        self, backend: ContainerBackend, named_factory: BackendFactory, tmp_path: Path
    ) -> None:
        """Each has its own containers and network, and a sweep of one leaves the other intact."""
        declared(backend.capabilities.shares_cell, "two backends on one cell")
        async with AsyncExitStack() as stack:
            run_dir = Path(stack.enter_context(TemporaryDirectory()))
            running = []
            for name in ("first", "second"):
                owner = Owner("conformance", "shared", HostFacts(name, run_dir, ""))
                bench = Bench(named_factory, tmp_path / name, self.rootfs, self.patience_s)
                stack.push_async_callback(bench.end)
                agent, spec = await bench.agent(owner), bench.spec(*WITNESS, owner=owner)
                running.append((agent, await bench.start(agent, spec)))
            (first, of_first), (second, of_second) = running
            assert list(await first.handles()) == [of_first.handle]
            if isinstance(first, SupportsClusterNetwork):
                assert isinstance(second, SupportsClusterNetwork)
                one, other = first.bridge_network(), second.bridge_network()
                assert one.bridge != other.bridge
                assert not ip_network(one.subnet).overlaps(ip_network(other.subnet))
            await first.sweep()
            assert await second.inspect(of_second.handle) == of_second
