"""Follows the page on a stolen member, and checks that nothing from the old CA works afterwards."""

import subprocess
from dataclasses import replace

import pytest

from tests.cluster.waiting import until
from tests.packages.pages import follow, steps
from tests.packages.services.web_load import WEB, no_request_fails

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1200)]

PAGE = "docs/howto/stolen-member.md"
#: Fails the step that switches certificates, as a lost connection would.
FAILING_SSH = 'case "$*" in *" switch "*) exit 255;; esac; exec ssh "$@"'
#: Prints the ports of this machine that accept the certificate of the member m3.
ACCEPTING_PORTS = """
import contextlib, socket, ssl
context = ssl.create_default_context(cafile="/etc/diegod/tls/ca.crt")
context.load_cert_chain("/mnt/shared/tls/bbs.crt", "/mnt/shared/tls/bbs.key")
context.set_alpn_protocols(["h2"])
for port in (8889, 8892, 9016, 1801):
    plain = socket.create_connection(("127.0.0.1", port), 30)
    with contextlib.suppress(ssl.SSLError, ConnectionError):
        if context.wrap_socket(plain, server_hostname="localhost").recv(1):
            print(port)
"""


def accepting_ports(host):
    return host.run("python3 -", input=ACCEPTING_PORTS).stdout.split()


def join(first, host, role):
    token = first.run(f"diegod token create --role {role}").stdout
    host.run("diegod join 10.0.0.1:8889 --token-file -", input=token)


def test_the_stolen_member_procedure_invalidates_the_old_ca(site):
    m1, m2, m3 = site.cluster(3)
    m1.run("diegod config set network.mesh offered")
    join(m1, m2, "router")
    m2.run("systemctl start diegod-router")
    m3.run("cp -r /etc/diegod/tls /mnt/shared")
    until("all vote", lambda: "learner" not in m1.run("diegod bbs members").stdout.lower(), 60)
    m3.power_off()
    m4 = site.boot("m4", 4)
    join(m1, m4, "cell")
    m4.shut_down()
    site.allow_ssh(m1, m2)
    m1.run("diegod user add bob --role reader; diegod user add ci --role operator")
    m1.run("diegod ca issue user bob --out old-bob; diegod user credentials ci > old-ci")
    m1.run("diegod context add bob --address 10.0.0.1:8889 --cert old-bob")
    old_token = m1.run("diegod token create --role cell").stdout
    m1.run(f"diegod lrp run web -n 2 {WEB}")
    removal, rotation = steps(PAGE, "## Rotate the CA")
    removal.run(site)
    assert len(accepting_ports(m2)) == 4
    assert "nothing was changed" in m1.run("diegod ca rotate --emergency -y", check=False).stderr

    containers = m2.run("pidof httpd").stdout
    m1.start("diegod events --follow --context bob > events", stderr=subprocess.DEVNULL)
    until("bob is connected", lambda: m1.run("diegod task run -- true; cat events").stdout, 60)
    with no_request_fails(m2):
        m1.path("/root/failing-ssh").write_text(FAILING_SSH)
        interrupted = m1.run(f"{rotation.command} -y --ssh 'sh failing-ssh'", check=False)
        assert "the rotation is incomplete" in interrupted.stderr
        m1.run("diegod task run --name before --on m2 -- true")
        replace(rotation, command=f"{rotation.command} -y").run(site)
    m1.run("diegod task run --name afterwards --on m2 -- true")

    assert m2.run("pidof httpd").stdout == containers
    assert accepting_ports(m1) == accepting_ports(m2) == []
    assert "before" in m1.run("cat events").stdout
    assert "afterwards" not in m1.run("cat events").stdout
    assert "different CA" in m1.run("diegod ps --context bob", check=False).stderr
    assert m1.run('DIEGOD_CREDENTIALS="$(cat old-ci)" diegod ps', check=False).returncode
    m1.run(f"diegod lrp run new {WEB.replace('web.test', 'new.test')}")
    request = "curl -s -H 'Host: new.test' 127.0.0.1"
    until("the router has a new route", lambda: "<h1>new/" in m2.run(request).stdout, 30)

    until("m1 is the only peer", lambda: m2.run("wg").stdout.count("peer:") == 1, 30)

    m4 = site.boot("m4", 4)
    rejoin = "diegod join 10.0.0.1:8889 --token-file - --replace-certificates"
    assert m4.run(rejoin, input=old_token, check=False).returncode
    follow(site, PAGE, "## Reconnect a machine")
    m1.run("diegod task run --on m4 -- true")
    follow(site, PAGE, "## Reconnect users and pipelines")
    m1.run("diegod context add bob --address 10.0.0.1:8889 --cert bob; diegod ps --context bob")
    m1.run('DIEGOD_CREDENTIALS="$(cat ci-credentials)" diegod ps')
