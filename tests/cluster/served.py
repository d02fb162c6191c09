"""An LRP that serves requests, and helpers that run scripts in a dev cluster's containers."""

from tests.cluster.dev import Dev

PAGE = "mkdir -p /tmp/w; echo $INSTANCE_INDEX > /tmp/w/index.html; exec httpd -f -p 8080 -h /tmp/w"


def serve(dev: Dev, instances: int, *options: str, guid: str = "web") -> None:
    program = ["sh", "-c", PAGE] if dev.backend == "runc" else dev.host.web
    words = ("-n", str(instances), "-p", "8080", "--check", "http:8080", "--min-healthy", "500ms")
    dev.run("lrp", "run", guid, *words, *options, "--", *program, timeout_s=120).succeeded()


def said(dev: Dev, script: str) -> str:
    """Run a script in a container, and return its output."""
    return dev.run("task", "run", "--rm", "--", "sh", "-c", script).succeeded().out


def lookup(dev: Dev, domain: str, *names: str) -> dict[str, str]:
    """Return the address that a container of this domain gets for each name, or "" if none."""
    script = 'for each; do echo "$each $(nslookup -type=a $each. | sed -n "s/^Address: //p")"; done'
    done = dev.run("task", "run", "--rm", "-d", domain, "--", "sh", "-c", script, "sh", *names)
    return dict(line.split(" ", 1) for line in done.succeeded().out.splitlines())
