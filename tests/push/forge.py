"""Gitea on the cluster under test, and a developer who pushes to it."""

import json
import shlex
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from diegod.deploy.git.runner_source import requirements
from tests.cluster.waiting import until
from tests.push.packages import add_pypi

IMAGE = "gitea:1.25"
HOST = "gitea.forge.internal"
#: Prints the first HTTP request that it receives.
_RECEIVER = r"""
$client = IO::Socket::INET->new(LocalAddr => "127.0.0.1:8000", Listen => 1)->accept;
$/ = "\r\n\r\n"; $head = <$client>; $head =~ /Content-Length: (\d+)/; read $client, $body, $1;
print $client "HTTP/1.1 204 No Content$/"; print $head, $body;
"""


class Forge:
    def __init__(self, run):
        """`run` runs a diegod command that must succeed, and returns its output."""
        self._run = run

    def start(self, *flags):
        add_pypi(*requirements([]))
        self._run("domain", "isolate", "forge", "--off")  # it stands in for a public server
        self._run(
            *("lrp", "run", "gitea", "-d", "forge", "--image", IMAGE, "-m", "1g", *flags),
            *("--port", "3000", "--port", "2222", "--check", "tcp:3000", "--min-healthy", "200ms"),
            *("-e", f"HOST={HOST}", "-e", "HOME=/tmp/gitea", "-e", "GITEA_WORK_DIR=/tmp/gitea"),
            *("--", "sh", "-c", Path(__file__).with_name("gitea.sh").read_text()),
        )
        return self

    def sh(self, script):
        return self._run("exec", "-d", "forge", "gitea", "--", "sh", "-ec", f"cd; {script}").strip()

    def api(self, path, **body):
        options = "-sS --fail-with-body --cacert cert.pem -u team:forge-password"
        data = shlex.quote(json.dumps(body))
        return json.loads(
            self.sh(f"curl {options} --json {data} https://{HOST}:3000/api/v1/{path}")
        )

    def ssh_url(self, repository):
        return f"ssh://git@{HOST}:2222/team/{repository}.git"

    def https_url(self, repository):
        return f"https://{HOST}:3000/team/{repository}.git"

    def git(self, repository, script):
        """Run a script in the developer's clone. The first push creates a private repository."""
        path, url = f"clones/{repository}", self.https_url(repository)
        create = f"git init -q {path}; git -C {path} remote add origin {url}"
        return self.sh(f"[ -d {path} ] || {{ {create}; }}; cd {path}; {script}")

    def commit(self, repository, files, subject="Change the app", branch="main", before=":"):
        """Push a commit, also by force, and return its ID. A new branch starts at main."""
        steps = [
            f"git switch -q {branch} || git switch -qc {branch} main || :",
            before,
            *(
                f"mkdir -p {Path(name).parent}; printf %s {shlex.quote(text)} >{name}"
                for name, text in files.items()
            ),
            f"git add -A; git commit -q --allow-empty -m {shlex.quote(subject)}",
            f"git push -qf origin {branch}; git rev-parse HEAD",
        ]
        return self.git(repository, "; ".join(steps)).split()[-1]

    def add_key(self, repository, key):
        self.api(
            f"repos/team/{repository}/keys", title=key.split()[1][-20:], key=key, read_only=True
        )

    def record_webhook(self, repository, secret, push):
        """Return the headers and the body that Gitea sends. It cannot reach a loopback router."""
        config = {"url": "http://127.0.0.1:8000/", "content_type": "json", "secret": secret}
        with ThreadPoolExecutor() as threads:
            script = shlex.quote(f"alarm 60; {_RECEIVER}")
            request = threads.submit(self.sh, f"perl -MIO::Socket::INET -e {script}")
            until("the receiver listens", lambda: ":1F40 " in self.sh("cat /proc/net/tcp"))
            self.api(f"repos/team/{repository}/hooks", type="gitea", config=config, active=True)
            push()
        head, _, body = request.result().partition("\r\n\r\n")
        headers = dict(line.split(": ", 1) for line in head.split("\r\n")[1:])
        del headers["Host"]
        return headers, body.encode()

    def token(self, name, scope="read:repository"):
        return self.api("users/team/tokens", name=name, scopes=[scope])["sha1"]

    def status(self, repository, commit, context):
        """Return the newest status of a commit, as its state, its text and its URL."""
        url = f"https://{HOST}:3000/api/v1/repos/team/{repository}/commits/{commit}/status"
        combined = json.loads(self.sh(f"curl -fsS --cacert cert.pem -u team:forge-password {url}"))
        found = (each for each in combined["statuses"] or () if each["context"] == context)
        return next(((x["status"], x["description"], x["target_url"]) for x in found), None)


def dev_forge(cluster, *flags):
    """Prepare a PushCluster for `app connect`."""
    cluster.run("ca", "import", "--dir", str(cluster.dev.directory / "ca"))
    cluster.add_images(IMAGE)
    forge = Forge(lambda *arguments: cluster.run(*arguments).out).start(*flags)
    (cluster.dev.terminal.home / "forge.pem").write_text(forge.sh("cat cert.pem"))
    return forge
