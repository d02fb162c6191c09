"""An app that follows a repository of the same name, and the commands of its operator."""

import asyncio

from tests.cluster.waiting import until
from tests.push.forge import HOST

#: The release command counts its runs in the volume /data, if the app has it.
FILES = {
    "requirements.txt": "",
    "Procfile": "web: python -m http.server $PORT\nrelease: sh release.sh\n",
    "release.sh": "[ ! -d /data ] || echo $(cat index.html) >>/data/migrations\n",
    "bin/post_compile": "#!/bin/sh\n",
}
SLOW_BUILD = {
    "bin/post_compile": "#!/bin/sh\necho waiting; until [ -e /tmp/go ]; do sleep 1; done\n"
}


class GitApp:
    def __init__(self, cluster, forge, name):
        self.cluster, self.forge, self.name = cluster, forge, name

    def run(self, verb, *flags, given=b""):
        return self.cluster.dev.run("app", verb, self.name, *flags, given=given, timeout_s=600)

    def commit(self, text, files=(), **options):
        files = {**FILES, "index.html": text, **dict(files)}
        return self.forge.commit(self.name, files, f"Show {text}", **options)

    def connect(self, *flags):
        """Connect over SSH, and follow the first deployment."""
        key = self.run("connect", self.forge.ssh_url(self.name), "--detach", *flags).succeeded().out
        self.forge.add_key(self.name, key.strip())
        return self.run("connect")

    def enable_statuses(self, scope="write:repository"):
        token = self.forge.token(f"{self.name}-{scope}", scope)
        flags = ("--server-url", f"https://{HOST}:3000/", "--ca-file", "forge.pem")
        return self.run("connect", "--status-token-stdin", *flags, given=token.encode())

    def await_status(self, commit, state, context=""):
        """Return the text and the URL of the commit's status, when it has this state."""

        def posted():
            found = self.forge.status(self.name, commit, f"diegod/{self.name}{context}")
            return found and found[0] == state and found[1:]

        return until(f"{commit} has the status {state}", posted, 60)

    def poll(self):
        """Poll the repository now, as the cluster does each minute."""

        async def poll():
            async with self.cluster.dev.client() as client:
                return await client.git.poll(self.name)

        return asyncio.run(poll())

    def deployments(self):
        return self.run("deployments", "-o", "json").succeeded().records

    def outcome(self, commit, *, poll=True):
        """Return the commit's deployment when it has finished."""

        def finished():
            last = self.deployments()[0]
            return last["commit"]["id"] == commit and last["state"] != "RUNNING" and last

        if poll:
            self.poll()
        return until(f"the deployment of {commit} finishes", finished, 240)

    def deploy(self, text, files=(), **options):
        result = self.outcome(self.commit(text, files, **options))["result"]
        assert result["state"] == "DEPLOYED", self.log()
        self.cluster.await_text(self.name, text)

    def failure(self, files, **options):
        """Push a commit that must fail, and return the reason."""
        result = self.outcome(self.commit("broken", files, **options))["result"]
        assert result["state"] == "FAILED", self.log()
        return result["failure_reason"]

    def log(self):
        return self.run("logs", "--deployment").out

    def text(self, path="/"):
        return self.cluster.request(self.name, path).body.decode()

    def migrations(self):
        return self.cluster.run(
            "exec", f"{self.name}/0", "--", "cat", "/data/migrations"
        ).out.split()

    def previews(self):
        return {x["name"]: x for x in self.run("previews", "-o", "json").succeeded().records}

    def preview(self, branch):
        """Return the preview when its newest commit is deployed."""

        def finished():
            found = self.previews()[branch]
            return found["state"] not in ("WAITING", "RUNNING") and found

        self.poll()
        found = until(f"the preview of {branch} is deployed", finished, 400)
        assert found["state"] == "DEPLOYED", found["deployments"][0]
        return found

    def waiting_build(self, app="", domain="default"):
        """Wait until the build of SLOW_BUILD pauses, and return its guid."""

        def waiting():
            shown = self.cluster.dev.run(
                "app", "show", app or self.name, "-d", domain, "-o", "json"
            )
            tasks = () if shown.status else shown.record["tasks"]
            return next((x["task_guid"] for x in tasks if x["state"] == "RUNNING"), "")

        self.poll()
        return until("the build runs", waiting, 240)
