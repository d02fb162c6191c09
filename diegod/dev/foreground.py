"""Runs `diegod dev` in the foreground: creates or loads the cluster, runs it, then cleans up."""

import asyncio
import os
import shutil
import signal
import sys
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

from diegod.config.contexts import (
    ClusterContext,
    TlsFiles,
    contexts_file,
    read_contexts,
    write_contexts,
)
from diegod.config.load import load_settings
from diegod.dev import certificates, ingress, locate, provision
from diegod.dev import layout as layouts
from diegod.dev.backends import choose
from diegod.dev.cleanup import sweep_cells
from diegod.dev.cluster import DevCluster, serve_control
from diegod.dev.layout import HOST, Layout
from diegod.dev.ports import Reserve, reserving
from diegod.process import directory_lock
from diegod.process.directory_lock import DirectoryInUse, LockedDirectory
from diegod.process.statuses import DONE, WRONG_USAGE, StartError
from diegod.raftbbs.offline import bootstrap
from diegod.raftbbs.offline.dev_members import migrate_together
from diegod.raftbbs.store.environment import STORE_DIRECTORY
from diegod.world import Clock, Ids, SystemClock

Say = Callable[[str], None]


@dataclass(frozen=True)
class DevOptions:
    name: str
    directory: Path
    members: int | None  # None: the existing number, or one for a new cluster
    cells: int | None  # None: the existing number, or two for a new cluster
    backend: str | None  # auto or a plugin's name. None: the existing backend, or auto
    fresh: bool


async def run(options: DevOptions, clock: Clock, ids: Ids, say: Say) -> int:
    """Run until Ctrl-C, SIGTERM or `diegod dev stop`. Raises StartError if the start fails."""
    began = clock.monotonic()
    with ExitStack() as stack:
        stack.callback(_hold(options, clock).release)
        layout = await _prepared(options, stack.enter_context(reserving()), clock, ids, say)
        cluster = DevCluster(layout, clock, ids)
        interrupted = _on_signals(cluster.stopping)
        control = await serve_control(cluster)
        try:
            if await _started(cluster):
                context = _write_context(layout)
                async with ingress.opened(layout, clock, ids) as routes:
                    took_s = clock.monotonic() - began
                    for line in await _banner(cluster, took_s, context, routes):
                        say(line)
                    renewing = asyncio.create_task(certificates.keep_renewing(layout, clock))
                    await cluster.stopping.wait()
                    renewing.cancel()
        finally:
            control.close()
            await _stop(cluster, interrupted, say)
    return 128 + signal.SIGINT if interrupted else DONE


async def _started(cluster: DevCluster) -> bool:
    """Start the cluster. Return False if a stop was requested before it was ready."""
    starting = asyncio.create_task(cluster.start())
    stopping = asyncio.create_task(cluster.stopping.wait())
    await asyncio.wait([starting, stopping], return_when=asyncio.FIRST_COMPLETED)
    stopping.cancel()
    if not starting.done():
        starting.cancel()
        return False
    starting.result()
    return True


def _hold(options: DevOptions, clock: Clock) -> LockedDirectory:
    try:
        return directory_lock.hold(options.directory)
    except DirectoryInUse as error:
        minutes = int(max(0.0, clock.wall() - error.since_s) // 60)
        raise StartError(
            f'dev cluster "{options.name}" is already running (pid {error.pid or "unknown"}, for '
            f'{minutes} min). Use it through the context "{options.name}", or start another one '
            "with: diegod dev --name two"
        ) from None


async def _prepared(
    options: DevOptions, reserve: Reserve, clock: Clock, ids: Ids, say: Say
) -> Layout:
    layout = layouts.load(options.directory)
    if layout is not None and options.fresh:
        await sweep_cells(layout)
        empty(options.directory)
        layout = None
    if layout is None:
        layout = _created(options, reserve, clock, ids, say)
    else:
        layout = await _reuse_cluster(layout, options, reserve, clock, say)
    give_birth(layout, ids)
    return layout


def _created(options: DevOptions, reserve: Reserve, clock: Clock, ids: Ids, say: Say) -> Layout:
    return provision.create(
        options.name,
        options.directory,
        _chosen(options.backend or "auto", say),
        options.members or 1,
        options.cells or 2,
        ids.new_id(),
        clock,
        reserve,
    )


async def _reuse_cluster(
    layout: Layout, options: DevOptions, reserve: Reserve, clock: Clock, say: Say
) -> Layout:
    backend = layout.backend if options.backend is None else _chosen(options.backend, say)
    if backend != layout.backend:  # the new backend cannot use the old one's containers
        await sweep_cells(layout)
    layout = provision.take_up(
        replace(layout, name=_own_name(layout, options)),
        members=options.members,
        cells=options.cells,
        backend=backend,
        clock=clock,
        reserve=reserve,
    )
    say(f'reusing the existing dev cluster "{layout.name}" with its data and containers')
    return layout


def _chosen(backend: str, say: Say) -> str:
    choice = choose(backend)
    if choice.note:
        say(choice.note)
    return choice.name


def _own_name(layout: Layout, options: DevOptions) -> str:
    """Return the requested name, or else the cluster's existing name.

    Reject a name whose context belongs to another cluster, because a copied directory still has the
    name of its original.
    """
    name = layout.name if options.name == locate.DEFAULT_NAME else options.name
    context = read_contexts(contexts_file(os.environ)).contexts.get(name)
    folder_of_context = context.tls.client_cert.parent if context is not None else None
    if folder_of_context in (None, layout.client_dir) or not folder_of_context.exists():
        return name
    raise StartError(
        f'the context "{name}" belongs to the dev cluster in {folder_of_context.parent}. Choose '
        f"another name for this one: diegod dev --name NAME --data {layout.directory}",
        WRONG_USAGE,
    )


def empty(directory: Path) -> None:
    """Delete a cluster's files, except this process's lock and log."""
    for each in layouts.generated_entries(directory):
        if each.is_dir():
            shutil.rmtree(each)
        elif each.name not in (directory_lock.LOCK_FILE, layouts.BACKGROUND_LOG):
            each.unlink()


def give_birth(layout: Layout, ids: Ids) -> None:
    """Create the members' missing stores, with one cluster id and the full list of voters."""
    settings = {
        part.name: load_settings(layout.config(part), {}).settings for part in layout.of_role("bbs")
    }
    voters = [bootstrap.voter(each) for each in settings.values()]
    for each in settings.values():
        if (Path(each.node.data_dir) / STORE_DIRECTORY).exists():
            bootstrap.change_addresses(each, voters)
        else:
            bootstrap.init_store(each, ids, layout.cluster_id, voters)
    if len(voters) > 1:  # a sole member migrates its own store
        migrate_together([Path(each.node.data_dir) for each in settings.values()], SystemClock())


def _on_signals(stopping: asyncio.Event) -> list[int]:
    """Install the signal handlers, and return the list that collects received signals.

    The first signal requests a stop, and the second exits immediately.
    """
    came: list[int] = []

    def handle(number: int) -> None:
        came.append(number)
        if len(came) > 1:
            print(
                "diegod: exited without cleaning up, so containers may remain. To remove them "
                "and the cluster's data: diegod dev --fresh",
                file=sys.stderr,
            )
            os._exit(128 + number)
        stopping.set()

    loop = asyncio.get_running_loop()
    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, handle, number)
    return came


async def _stop(cluster: DevCluster, interrupted: list[int], say: Say) -> None:
    if interrupted or cluster.stopping.is_set():
        say("stopping: removing containers, keeping data (--fresh starts over)")
    await cluster.stop()
    await cluster.sweep()
    shutil.rmtree(cluster.layout.run_dir, ignore_errors=True)


def _write_context(layout: Layout) -> str:
    """Write the context, make it the current one, and return where it was written."""
    contexts = read_contexts(contexts_file(os.environ)).with_context(
        layout.name,
        ClusterContext(
            addresses=tuple(layout.bbs_addresses),
            tls=TlsFiles.of_user(layout.client_dir),
            cluster=layout.cluster,
        ),
        current=True,
    )
    elsewhere = write_contexts(contexts, os.environ, fallback=layout.directory / "config")
    return elsewhere or str(contexts_file(os.environ))


async def _banner(cluster: DevCluster, seconds: float, context: str, routes: str) -> list[str]:
    import diegod

    layout = cluster.layout
    status = await cluster.status()
    members = [
        f"{part.name}{' leader' if part.name == status.leader_id else ''} {HOST}:{part.port}"
        for part in layout.of_role("bbs")
    ]
    cells = [f"{part.name} {part.zone}" for part in layout.of_role("cell")]
    brains = [part.name for part in layout.of_role("brain")]
    isolation = choose(layout.backend).description
    return [
        f'diegod {diegod.__version__} · dev cluster "{layout.name}" · '
        f"ready in {seconds:.1f} s · loopback only",
        f"  bbs     {', '.join(members)}",
        f"  brain   {', '.join(brains)}   strategy spread",
        f"  cells   {', '.join(cells)}   {isolation}",
        f"  routes  {routes}",
        f'  client  context "{layout.name}" written to {context}, now current',
        f"  data    {layout.directory}",
        "  web UI  diegod dashboard",
        "",
        "In another terminal:",
        *(f"  {line}" for line in suggestions(layout)),
        (
            "Ctrl-C stops the cluster and removes its containers; its data is kept (--fresh "
            "starts over)."
        ),
    ]


def suggestions(layout: Layout) -> list[str]:
    """Return example commands that work on this cluster. A test runs each on every backend."""
    cells = layout.of_role("cell")
    web = "httpd -f -p 8080 -h /www" if not layout.runs_processes else _web_without_namespace()
    lines = [
        "diegod task run echo hello",
        f"diegod lrp run web -n 3 --port 8080 --check http:8080 -- {web}",
        "diegod lrp ps web",
    ]
    if len(cells) > 1:
        flags = locate.flags(layout.name, layout.directory)
        lines.append(f"diegod dev kill {cells[-1].name}{flags}")
        lines.append(f"diegod dev start {cells[-1].name}{flags}")
    return lines


def _web_without_namespace() -> str:
    """Return an example web server command.

    Without a network namespace, each instance has a port of its own: the one in $PORT.
    """
    return "sh -c 'exec python3 -m http.server $PORT'"
