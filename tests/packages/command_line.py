"""Runs the CLI on a machine of a site, and kills it in the middle of a command."""

import json
import time


class CommandLine:
    """The CLI on a machine outside the cluster."""

    def __init__(self, host):
        self.host = host

    def run(self, arguments, **options):
        return self.shell(f"diegod {arguments}", **options)

    def shell(self, line, **options):
        started_at = time.monotonic()
        done = self.host.run(line, timeout_s=1200, **options)
        if (duration_s := time.monotonic() - started_at) > 10:
            print(f"{duration_s:.0f} s: {self.host.name} $ {line.splitlines()[0][:100]}")
        return done

    def records(self, arguments):
        return [*map(json.loads, self.run(f"{arguments} -o json").stdout.splitlines())]

    def record(self, arguments):
        return json.loads(self.run(f"{arguments} -o json").stdout)

    def kill_when(self, arguments, condition):
        """Run a command, and send it SIGKILL when a shell condition holds. `log` has its output."""
        done = self.shell(
            f": >log; diegod {arguments} >>log 2>&1 & client=$!;"
            f"until {condition}; do kill -0 $client || break; sleep 0.05; done;"
            "kill -KILL $client || :; wait $client || status=$?; cat log; exit $status",
            check=False,
        )
        assert done.returncode == 128 + 9, done.stdout + done.stderr
