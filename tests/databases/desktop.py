"""Clients on this machine, which reach a database through a forwarded port."""

import signal
import subprocess
import sys
from contextlib import contextmanager

from tests.cluster.terminal import ended
from tests.push.cache import CACHE, run_once

_LIBRARIES = CACHE / f"desktop-{sys.implementation.cache_tag}"
_CLIENT = """
import sys

url, *commands = sys.argv[1:]
if url.startswith("redis"):
    import redis
    run = lambda command: redis.from_url(url).execute_command(*command.split())
else:
    import psycopg
    connection = psycopg.connect(url, autocommit=True)
    run = lambda command: (x := connection.execute(command)).description and x.fetchone()[0]
print([run(each) for each in commands][-1])
"""


def _install(directory, *requirements):
    pip = (sys.executable, "-m", "pip", "install", "--quiet", "--upgrade", "--target", directory)
    subprocess.run([*pip, *requirements], check=True)


def query(url, *commands):
    """Run the commands with psycopg or redis-py. Return the last result, or the error."""
    run_once(_install, str(_LIBRARIES), "psycopg[binary]", "redis")
    done = subprocess.run(
        [sys.executable, "-c", _CLIENT, url, *commands],
        env={"PYTHONPATH": str(_LIBRARIES)},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    return done.stdout.strip() or done.stderr


@contextmanager
def connected(db, name, *flags, stop=signal.SIGINT):
    """Yield the URL of `db connect`."""
    with db.cluster.dev.terminal.start("db", "connect", name, *flags) as command:
        try:
            url = command.stdout.readline().decode().strip()
            assert url, command.stderr.read()
            yield url
        finally:
            command.send_signal(stop)
            assert "Traceback" not in ended(command).err
