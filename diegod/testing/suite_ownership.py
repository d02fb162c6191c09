"""Backend suite: a backend lists and removes only its own owner's containers."""

from contextlib import AsyncExitStack
from ipaddress import ip_network
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from diegod.contracts.backend import ContainerBackend, ContainerState, HostFacts, Owner
from diegod.contracts.network import SupportsClusterNetwork
from diegod.testing.backend_bench import NEIGHBOUR, WITNESS, Bench
from diegod.testing.capability_skips import declared
from diegod.testing.suite_fixtures import BackendFactory, SuiteFixtures


class OwnershipSuite(SuiteFixtures):
    """Tests of two cells that share one host, and of two backends that share one cell."""

    @pytest.fixture
    def named_factory(self) -> BackendFactory | None:
        """Override this with a factory that uses the state directory `X/owner.host.backend_name`.

        X is the same for all of them, as on a cell.
        """
        return None

    async def test_two_backends_share_a_cell(
        self, backend: ContainerBackend, named_factory: BackendFactory | None, tmp_path: Path
    ) -> None:
        """Each has its own containers and network, and a sweep of one leaves the other intact."""
        declared(backend.capabilities.shares_cell, "two backends on one cell")
        declared(named_factory is not None, "the fixture named_factory")
        assert named_factory is not None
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

    async def test_handles_are_the_owners_own(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        neighbour = await bench.agent(NEIGHBOUR)
        mine, theirs = bench.spec(*WITNESS), bench.spec(*WITNESS, owner=NEIGHBOUR)
        await bench.start(backend, mine)
        await bench.start(neighbour, theirs)
        assert list(await backend.handles()) == [mine.handle]
        assert list(await neighbour.handles()) == [theirs.handle]

    async def test_destroy_of_a_neighbours_handle_does_nothing(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        neighbour = await bench.agent(NEIGHBOUR)
        theirs = bench.spec(*WITNESS, owner=NEIGHBOUR)
        started = await bench.start(neighbour, theirs)
        await backend.destroy(theirs.handle)
        assert await neighbour.inspect(theirs.handle) == started

    async def test_sweep_removes_everything_of_the_owner_and_nothing_else(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        neighbour = await bench.agent(NEIGHBOUR)
        theirs = bench.spec(*WITNESS, owner=NEIGHBOUR)
        started = await bench.start(neighbour, theirs)
        running, ended, prepared = bench.spec(*WITNESS), bench.spec("/bin/true"), bench.spec("x")
        await bench.start(backend, running)
        await bench.run(backend, ended)
        await backend.prepare(prepared)
        await bench.in_time(backend.sweep())
        assert list(await backend.handles()) == []
        for spec in (running, ended, prepared):
            assert await backend.inspect(spec.handle) is None
        assert await neighbour.inspect(theirs.handle) == started
        assert started.state is ContainerState.RUNNING

    async def test_work_goes_on_after_a_sweep(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        """`sweep` can be repeated, and a new agent can start containers afterwards."""
        await bench.start(backend, bench.spec(*WITNESS))
        await bench.in_time(backend.sweep())
        await bench.in_time(backend.sweep())
        again = await bench.agent()
        assert (await bench.start(again, bench.spec(*WITNESS))).state is ContainerState.RUNNING

    async def test_a_handle_is_listed_from_prepare_to_destroy(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        spec = bench.spec("/bin/true")
        await backend.prepare(spec)
        assert list(await backend.handles()) == [spec.handle]
        await backend.create(spec)
        await backend.start(spec.handle)
        await bench.in_time(backend.wait(spec.handle))
        assert list(await (await bench.agent()).handles()) == [spec.handle]
        await backend.destroy(spec.handle)
        assert list(await backend.handles()) == []
