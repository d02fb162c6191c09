"""`diegod machine reboot` on three machines that have all roles."""

import http.client
import os
import signal
import subprocess
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress

import pytest

from tests.cluster.waiting import until
from tests.packages.machines.disks import releasing_loop_devices
from tests.packages.machines.reboots import boot_again, run_with_reboots
from tests.packages.members import leader, wait_for_alarm, wait_for_output, wait_until_healthy
from tests.packages.pages import follow, steps
from tests.packages.services.request_load import request_failure

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1500)]

PAGE = "docs/howto/maintain-the-os.md"
ROUTERS, FLOATING = ("10.0.0.1", "10.0.0.2", "10.0.0.3"), "10.0.0.100"
WRITER = "echo start >>/d/log; trap 'echo stop >>/d/log; exit' TERM; sleep 9999 & wait"
REBOOT = "diegod machine reboot"


@pytest.fixture(scope="module")
def laptop(module_site):
    machines = [module_site.boot(f"m{number}", number, data_mb=4000) for number in (1, 2, 3)]
    for heading in ("## Set up the routers", "## Add the address"):
        follow(module_site, "docs/howto/floating-address.md", heading)
    laptop = module_site.boot("laptop", 50)
    module_site.allow_ssh(laptop, *machines)
    machines[0].run("diegod ca issue user ann --out /mnt/shared/ann")
    laptop.run("diegod context add prod --address 10.0.0.1:8889 --cert /mnt/shared/ann --use")
    for name, options in (("plain", "--cell m2"), ("copied", "--cell m3 --replicas 2")):
        laptop.run(f"diegod volume create {name} --size 20 {options}")
        laptop.run(f'diegod lrp run {name} -v {name}:/d -- sh -c "{WRITER}"')
    wait_for_output(laptop, "diegod volume show copied", ": current")
    wait_until_healthy(laptop)
    return laptop


def request_any_router(site, name):
    """Send a request. Like a browser or load balancer, try the next address if connecting fails."""
    for address in ROUTERS:
        with closing(http.client.HTTPConnection(address, timeout=1)) as connection:
            with site.switch.entered(), suppress(OSError):
                connection.connect()
            if connection.sock:
                connection.sock.settimeout(20)
                connection.request("GET", "/", headers={"Host": f"{name}.example.com"})
                with connection.getresponse() as response:
                    return response.status
    return "no router"


@contextmanager
def repeating(request, *arguments):
    results, stopped = Counter(), threading.Event()

    def repeat():
        while not stopped.wait(0.1):
            results[request(*arguments)] += 1

    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(repeat)
        try:
            yield results
        finally:
            stopped.set()
    sending.result()


def is_any_cordoned(laptop):
    cells = laptop.run("diegod cell ls").stdout
    return "drain" in cells or "cordoned" in cells


def test_all_machines_reboot_without_a_failed_request(module_site, laptop):
    site = module_site
    # No cell has the memory for a second instance of this service.
    memory_mb = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >> 21
    server = "--port 8080 --check http:8080 --route big.example.com -- httpd -f -p 8080 -h /www"
    laptop.run(f"diegod lrp run big -n 3 --memory {memory_mb} {server}")
    site.hosts["m2"].run("touch /run/reboot-required")
    wait_for_alarm(laptop, "m2 needs a reboot")
    assert laptop.run("diegod status --check").stdout.count("needs a reboot") == 1
    first_leader = leader(laptop)

    (step,) = steps(PAGE, "## Reboot the machines")
    with (
        repeating(request_any_router, site, "web") as web,
        repeating(request_any_router, site, "big") as big,
        repeating(request_failure, site, FLOATING) as floating,
    ):
        output, rebooted = run_with_reboots(site, laptop, f"{step.command} --stable-for 5s")
    print(web, big, floating)
    assert sorted(rebooted) == ["m1", "m2", "m3"]
    assert rebooted[-1] == first_leader
    assert set(web) == set(big) == {200}
    # A connection that is open while the address moves is lost.
    assert floating.total() - floating[""] <= len(rebooted)
    assert output.count("stopping big/") == 3
    assert "stopping copied" not in output
    assert laptop.run("diegod exec plain -- cat /d/log").stdout == "start\nstop\nstart\n"
    log = laptop.run("diegod exec copied -- cat /d/log").stdout.split()
    assert log == ["start", "stop"] * max(1, len(log) // 2) + ["start"]
    assert "needs a reboot" not in laptop.run("diegod status --check").stdout
    assert not is_any_cordoned(laptop)


def rejected(client, options, status, *texts):
    done = client.run(f"{REBOOT} {options}", check=False)
    assert done.returncode == status, done.stderr
    assert all(text in done.stderr for text in texts), done.stderr


def test_a_failed_preflight_check_changes_no_machine(module_site, laptop):
    m1, m2 = module_site.hosts["m1"], module_site.hosts["m2"]
    rejected(laptop, "", 2, "--all")
    rejected(laptop, "m4", 3, "m1, m2, m3")
    rejected(laptop, "m2 --host m2=10.0.0.3", 4, "is m3 of cluster prod")
    rejected(m1, "m1", 4, "another computer")
    m2.run("systemctl disable diegod-cell")
    rejected(laptop, "m2", 1, "systemctl enable diegod-cell")
    m2.run("systemctl enable diegod-cell")
    laptop.run("diegod cell cordon m2")
    rejected(laptop, "m2", 4, "diegod cell uncordon m2")
    laptop.run("diegod cell uncordon m2")
    assert "plain/0" in laptop.run(f"{REBOOT} m2 --dry-run").stdout


def test_an_unfinished_drain_is_cancelled(laptop):
    laptop.run("diegod task run --detach --on m2 -- sleep 9999")
    rejected(
        laptop, "m2 --wait-timeout 15s", 1, "has not finished", "--ignore drain", f"{REBOOT} m2"
    )
    assert not is_any_cordoned(laptop)
    wait_until_healthy(laptop)
    process = laptop.start(f"{REBOOT} m2", stderr=subprocess.PIPE, start_new_session=True)
    until("m2 drains", lambda: is_any_cordoned(laptop), 120)
    os.killpg(process.pid, signal.SIGINT)
    output = process.communicate()[1]
    assert f"{REBOOT} m2" in output
    assert "Traceback" not in output
    assert not is_any_cordoned(laptop)


def test_a_machine_that_does_not_return_stops_the_command(module_site, laptop):
    m2 = module_site.hosts["m2"]
    if leader(laptop) == "m2":
        laptop.run("diegod bbs transfer")
    wait_until_healthy(laptop)
    with releasing_loop_devices(m2.pid):
        options = "m2 m3 --wait-timeout 30s --ignore drain"
        rejected(laptop, options, 1, "m2 did not return", f"{REBOOT} m3")
    assert module_site.hosts["m3"].is_on
    rejected(laptop, "m3", 1, "not healthy")
    boot_again(module_site, m2)
    wait_for_output(laptop, "diegod exec plain -- cat /d/log", "stop\nstart")
