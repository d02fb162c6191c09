"""The container's main process: runs the server, and writes its report."""

import json
import signal
import traceback
from pathlib import Path
from threading import Thread

from diegod.database_tools import layout, system
from diegod.database_tools.data_format import claim_volume
from diegod.database_tools.engine import EngineModule, load_engine
from diegod.database_tools.roles import stored_passwords

_REPORT_EVERY_S = 30


def main() -> int:
    claim_volume()
    engine = load_engine()
    server = system.start(*engine.prepare())
    signal.signal(signal.SIGTERM, lambda *_: server.send_signal(engine.STOP_SIGNAL))
    try:
        while server.poll() is None and not engine.accepts_writes():
            system.sleep(0.2)
        if server.poll() is None:
            engine.set_up(stored_passwords())
            _report(engine)
            Thread(target=_keep_reporting, args=(engine,), daemon=True).start()
            Path(layout.READY_FILE).touch()
        status = server.wait()
    finally:
        server.send_signal(engine.STOP_SIGNAL)
        server.wait()
    return status if status >= 0 else 128 - status


def _keep_reporting(engine: EngineModule) -> None:
    while True:
        system.sleep(_REPORT_EVERY_S)
        _report(engine)


def _report(engine: EngineModule) -> None:
    try:
        report = json.dumps(measure(engine))
        system.write_file(f"{layout.VOLUME}/{layout.REPORT_NAME}", report)
    except Exception:  # the server must continue, and an old report raises an alarm
        system.log(f"cannot write the report: {traceback.format_exc()}")


def measure(engine: EngineModule) -> dict[str, object]:
    try:
        measured = engine.measure()
    except system.DatabaseToolError as error:
        measured = {"server_error": str(error)}
    return {"checked_at": system.timestamp(system.now()), **measured}


if __name__ == "__main__":
    system.run_main(main)
