"""A user's `diegod db` commands."""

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

    def remove_all(self):
        for app in self.cluster.run("app", "ls", "-o", "name").out.split():
            self.cluster.run("app", "rm", app)
            shutil.rmtree(self.cluster.sources / app, ignore_errors=True)
        for name in self.run("ls", "-o", "name").out.split():
            self.run("rm", name, "--delete-data")
