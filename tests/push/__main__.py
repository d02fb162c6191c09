"""`python -m tests.push DIRECTORY [CELLS]` runs the cluster of these tests until Ctrl-C."""

import os
import shlex
import shutil
import signal
import sys
from contextlib import suppress
from pathlib import Path

from tests.cluster import ready_program
from tests.push.cluster import push_cluster


def main(directory: Path, cells: str = "2") -> None:
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)
    settings = {name: value for name, value in os.environ.items() if name.startswith("DIEGOD_")}
    try:
        with push_cluster(directory, int(cells), **settings) as cluster:
            environ = cluster.dev.terminal.environ
            variables = {
                **{name: environ[name] for name in ("XDG_CONFIG_HOME", "XDG_STATE_HOME", "PATH")},
                "HTTP_PORT": str(cluster.http_port),
                "MIRROR": cluster.mirror.address,
            }
            lines = (f"export {name}={shlex.quote(value)}\n" for name, value in variables.items())
            (directory / "env").write_text("".join(lines))
            print(f"The cluster is ready. To use it, run: . {directory}/env", flush=True)
            with suppress(KeyboardInterrupt):
                cluster.dev.process.wait()
        shutil.rmtree(directory / "mirror")
    finally:
        (directory / "env").unlink(missing_ok=True)
        ready_program.close()


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit("usage: python -m tests.push DIRECTORY [CELLS]")
    main(Path(sys.argv[1]).resolve(), *sys.argv[2:])
