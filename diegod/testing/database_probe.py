"""A container that is bound to a database, and uses it as an app does."""

import json
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

from diegod.contracts.database import DatabaseEngine
from diegod.database_tools.layout import READER_PREFIX
from diegod.models.databases.names import WRITER_PREFIX
from diegod.sdk import CommandResult, SyncCluster, SyncSandbox
from diegod.specs.databases.credentials import Binding
from diegod.world.programs import run_program

_TIMEOUT_S, _WAIT_S = 600, 180
#: It logs each acknowledged number, and continues through a failure of the server.
_WRITER = """
n=$FIRST; : >/tmp/acknowledged
while :; do
    if printf '%s\\n' "$WRITE" | sed "s/NUMBER/$n/g" | sh -c "$CLIENT" >/tmp/attempt 2>&1
    then echo $n >>/tmp/acknowledged
    else mv /tmp/attempt /tmp/error
    fi
    n=$((n + 1))
done
"""
#: It sends $BEFORE, and then $AFTER when the file appears.
_SESSION = """
{
    printf '%s\\n' "$BEFORE"
    until [ -e /tmp/resume ]; do sleep 0.2; done
    printf '%s\\n' "$AFTER"
} | sh -c "$SESSION"
"""


def command(*arguments: str) -> str:
    """Run a diegod command that must succeed, in the current context."""
    result = run_program((sys.executable, "-m", "diegod", *arguments), _TIMEOUT_S)
    assert result.status == 0, result.stderr.decode(errors="replace")
    return result.stdout.decode()


class DatabaseProbe:
    def __init__(self, box: SyncSandbox, engine: DatabaseEngine) -> None:
        self._box, self._samples = box, engine.samples

    def attempt(self, statements: str) -> CommandResult:
        return self._box.exec(self._samples.client, stdin=statements)

    def run(self, statements: str) -> str:
        result = self.attempt(statements)
        assert result.exit_status == 0, result.stdout + result.stderr
        return result.stdout

    def write(self, number: int) -> None:
        self.run(self._transaction(number))

    def numbers(self) -> set[int]:
        """Wait for the server, and return its numbers. Each transaction must be complete."""
        self._wait_until("""printf '%s\\n' "$READ" | sh -c "$CLIENT" >/tmp/error 2>&1""")
        copies = Counter(map(int, self.run(self._samples.read).split()))
        assert {number: n for number, n in copies.items() if n != 2} == {}
        return {*copies}

    @contextmanager
    def writing(self, first: int) -> Iterator[None]:
        """Store consecutive numbers until the block ends."""
        self.write(first - 1)  # a wrong sample fails here, with its error
        self._box.exec("rm -f /tmp/acknowledged")
        writer = self._box.start(_WRITER, env={"FIRST": str(first)})
        try:
            yield
        finally:
            writer.stop("KILL")

    @contextmanager
    def session(self, before: int, after: int) -> Iterator[None]:
        """In one connection, store a number now, and try to store another after the block."""
        variables = {
            "SESSION": self._samples.session_client or self._samples.client,
            "BEFORE": self._transaction(before),
            "AFTER": self._transaction(after),
        }
        session = self._box.start(_SESSION, env=variables)
        yield
        self._box.exec("touch /tmp/resume", check=True)
        session.wait(timeout=_WAIT_S)

    def sees(self, number: int, timeout_s: float) -> bool:
        """Return whether the number is stored within this time."""
        return self._holds(
            f"""printf '%s\\n' "$READ" | sh -c "$CLIENT" | grep -qw {number}""", timeout_s
        )

    def acknowledged(self, at_least: int = 0) -> set[int]:
        self._wait_until(f'[ "$(wc -l </tmp/acknowledged)" -ge {at_least} ]')
        return {*map(int, self._box.exec("cat /tmp/acknowledged", check=True).stdout.split())}

    def _transaction(self, number: int) -> str:
        return self._samples.write.replace("NUMBER", str(number))

    def _wait_until(self, condition: str) -> None:
        assert self._holds(condition, _WAIT_S), (
            f"timed out. The client's last error: {self._box.exec('cat /tmp/error').stdout}"
        )

    def _holds(self, condition: str, timeout_s: float) -> bool:
        loop = f"until {condition}; do sleep 0.2; done"
        return self._box.exec(["timeout", str(timeout_s), "sh", "-c", loop]).exit_status == 0


@contextmanager
def bound_probe(
    cluster: SyncCluster, engine: DatabaseEngine, database: str, name: str, *, reads: bool = False
) -> Iterator[DatabaseProbe]:
    """Bind a name, and yield a container that has its present password."""
    binding = Binding(database, f"{database}-{name}", READER_PREFIX if reads else WRITER_PREFIX)
    cluster.db_bind(database, f"task:{binding.name}", read_only=reads)
    image = json.loads(command("lrp", "show", database, "-o", "json"))
    keys = {"HOST": "host", "ROLE": "username", "PASSWORD": "password"}
    samples = engine.samples
    with cluster.sandbox(
        image["desired_lrp"]["definition"]["rootfs"],
        workloads=True,
        memory=128,
        env={"CLIENT": samples.client, "READ": samples.read, "WRITE": samples.write},
        secrets={variable: f"{binding.secret}/{key}" for variable, key in keys.items()},
    ) as box:
        yield DatabaseProbe(box, engine)
