"""A site with two cells and a router, which serves one instance of `web` from each cell."""

import json

from tests.cluster.waiting import until
from tests.packages.machines.site import SystemdSite

_FETCH_BOTH = "for i in 0 1; do timeout 3 wget -qO- http://$i.web.internal:8080/large | wc -c; done"
_SERVE = "head -c 50000 /dev/zero > /tmp/large; hostname > /tmp/name; exec httpd -f -p 8080 -h /tmp"
_SPEC = f"""
kind: lrp
process_guid: web
mode: GLOBAL
rootfs: preloaded:busybox
ports: [{{name: http, container_port: 8080}}]
routes: {{http: [{{hostname: web.test, port: 8080}}]}}
action: {{run: {{path: sh, args: [-c, "{_SERVE}"]}}}}
"""


class WebSite:
    """m1 is the member and a cell, m2 is a cell, and m3 is the router. They must be booted."""

    def __init__(self, site: SystemdSite) -> None:
        self.site = site
        self.run("m1", "diegod init prod --host 10.0.0.1")
        for name, role in (("m2", "cell"), ("m3", "router")):
            token = self.run("m1", f"diegod token create --role {role}")
            site.hosts[name].run("diegod join 10.0.0.1:8889 --token-file -", input=token)
        site.hosts["m1"].run("cat > web.yaml; diegod apply web.yaml", input=_SPEC)
        self.wait_until_working()

    def run(self, machine: str, line: str) -> str:
        return self.site.hosts[machine].run(line).stdout

    def problems(self) -> list[dict]:
        done = self.site.hosts["m1"].run("diegod status --check -o json", check=False)
        if done.returncode not in (0, 1):
            return [{"kind": "no_answer", "what": done.stderr}]
        status = json.loads(done.stdout)
        assert status["healthy"] == (not status["problems"]) == (done.returncode == 0)
        return status["problems"]

    def problem(self, kind: str) -> dict | None:
        return next((each for each in self.problems() if each["kind"] == kind), None)

    def routes(self) -> bool:
        """Whether both instances respond through the router."""
        urls = " http://10.0.0.3/name" * 6
        names = self.site.switch.run(
            f"curl --noproxy '*' -sf -m 1 --fail-early -H 'Host: web.test' {urls} || true"
        ).split()
        return len(names) == 6 and len(set(names)) == 2

    def connects(self) -> bool:
        """Whether each instance downloads a file from both, by their names."""
        for index in (0, 1):
            line = f"timeout 20 diegod exec web/{index} -- sh -c '{_FETCH_BOTH}'"
            if self.site.hosts["m1"].run(line, check=False).stdout.split() != ["50000"] * 2:
                return False
        return True

    def works(self) -> bool:
        return self.routes() and self.connects()

    def wait_until_working(self) -> None:
        try:
            until("requests succeed", self.works, 90)
            until("the cluster is healthy", lambda: not self.problems(), 90)
        except AssertionError as error:
            error.add_note(self.run("m1", "diegod status; diegod ps -a"))
            raise
