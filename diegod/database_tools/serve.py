"""The container's main process: runs the server, and writes its report."""

import json
import os
import signal
import sys
import traceback
from contextlib import suppress
from pathlib import Path
from threading import Event, Thread

from diegod.database_tools import layout, memory_kills, system
from diegod.database_tools.blockers import BlockerTracker
from diegod.database_tools.configuration import stored_passwords
from diegod.database_tools.data_format import claim_volume
from diegod.database_tools.engine import EngineModule, load_engine

_REPORT_EVERY_S = 30
_BLOCKERS = BlockerTracker()


def main() -> int:
    claim_volume()
    engine, stopping = load_engine(), Event()
    status = _serve(engine, stopping)
    try:
        if status >= 0 and not stopping.is_set() and engine.repair():
            # A cell whose disk is full would not start another container.
            os.execv(sys.executable, sys.orig_argv)  # noqa: S606
    except system.ReportedError as error:
        _write_report({"checked_at": system.timestamp(system.now()), **error.fields})
        raise
    return status if status >= 0 else 128 - status


def _serve(engine: EngineModule, stopping: Event) -> int:
    server = system.start(*engine.prepare())

    def stop(*_: object) -> None:
        stopping.set()
        server.send_signal(engine.STOP_SIGNAL)

    signal.signal(signal.SIGTERM, stop)
    try:
        while server.poll() is None and not engine.accepts_writes():
            system.sleep(0.2)
        if server.poll() is None:
            engine.set_up(stored_passwords())
            _report(engine, stopping)
            Thread(target=_keep_reporting, args=(engine, stopping), daemon=True).start()
            Path(layout.READY_FILE).touch()
        return server.wait()
    finally:
        server.send_signal(engine.STOP_SIGNAL)
        server.wait()


def _keep_reporting(engine: EngineModule, stopping: Event) -> None:
    while True:
        system.sleep(_REPORT_EVERY_S)
        _report(engine, stopping)


def _report(engine: EngineModule, stopping: Event) -> None:
    try:
        report = measure(engine)
        if not stopping.is_set():  # a server that shuts down rejects queries, which is no fault
            _write_report(report)
    except Exception:  # the server must continue, and an old report raises an alarm
        system.log(f"cannot write the report: {traceback.format_exc()}")


def _write_report(report: dict[str, object]) -> None:
    system.write_file(f"{layout.VOLUME}/{layout.REPORT_NAME}", json.dumps(report))


def measure(engine: EngineModule) -> dict[str, object]:
    try:
        measured = engine.measure()
    except system.DatabaseToolError as error:
        measured = {"server_error": str(error)}
    with suppress(system.DatabaseToolError):  # a lasting failure is in `server_error`
        measured["activity"] = engine.measure_activity()
    if activity := measured.get("activity"):
        activity |= _BLOCKERS.measure(activity, system.monotonic())
    return {"checked_at": system.timestamp(system.now()), **measured, **memory_kills.measure()}


if __name__ == "__main__":
    system.run_main(main)
