"""A user's `diegod db` commands."""

import re
import shutil
from dataclasses import dataclass

from tests.push.cluster import PushCluster


@dataclass(frozen=True)
class Databases:
    cluster: PushCluster

    def attempt(self, *arguments, given=b""):
        return self.cluster.dev.run("db", *arguments, given=given, timeout_s=900)

    def run(self, *arguments, given=b""):
        """Run a subcommand that must succeed."""
        return self.attempt(*arguments, given=given).succeeded()

    def sql(self, name, script):
        """Return the rows, with | between their columns."""
        flags = ("-qAt", "-vON_ERROR_STOP=1")
        return self.run("shell", name, "--", *flags, given=script.encode()).out.strip()

    def client_task(self, name, *flags):
        """Return the start of a command that runs one of PostgreSQL's clients in a task."""
        shown = self.cluster.run("lrp", "show", name, "-o", "json").out
        image = re.search(r'"rootfs": "docker://(.*?)"', shown)[1]
        return (
            *("task", "run", "--image", image, "-e", f"PGHOST={name}", "-e", "PGUSER=diegod"),
            *(
                "-e",
                "PGDATABASE=app",
                "--secret",
                f"db_{name}/role.diegod=PGPASSWORD",
                *flags,
                "--",
            ),
        )

    def remove_all(self):
        for app in self.cluster.run("app", "ls", "-o", "name").out.split():
            self.cluster.run("app", "rm", app)
            shutil.rmtree(self.cluster.sources / app, ignore_errors=True)
        for name in self.run("ls", "-o", "name").out.split():
            self.run("rm", name, "--delete-data")
