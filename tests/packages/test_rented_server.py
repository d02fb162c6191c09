"""Follows the README from a bare server to a running app, with a laptop that runs Debian 12."""

import os
import shutil
import signal
import subprocess
from contextlib import ExitStack
from dataclasses import replace

import pytest

from diegod import __version__
from tests.cluster.pebble import pebble
from tests.cluster.waiting import until
from tests.images import registry
from tests.packages.machines.cloud import SMALLEST, Cloud
from tests.packages.machines.rented_servers import (
    DEBIAN_12,
    DEBIAN_13,
    boot_rented,
    install_packages,
    package_mirror,
    use_mirror,
    use_rust_tools,
)
from tests.packages.members import wait_for_output
from tests.packages.pages import follow, steps
from tests.packages.releases import with_version
from tests.packages.services.app_sources import start_package_index
from tests.packages.services.outsider import (
    USUAL_PORTS,
    doctor_list,
    host_port,
    http_status,
    import_busybox,
    open_ports,
)
from tests.packages.services.ssh_server import (
    PASSWORD,
    SUDO_PROMPT,
    enable_ufw,
    require_sudo_password,
    ssh_logins,
)
from tests.push.base_images import image_source
from tests.push.database_packages import BASE_IMAGE
from tests.repo import tree

pytestmark = [pytest.mark.root, pytest.mark.cluster]

#: The server's address in the README.
PUBLIC = "203.0.113.7"
APP = "docs/examples/visits"
DATABASE = """\
services:
  db: {image: box, command: [/bin/httpd, -f, -p, "6379", -h, /www], expose: ["6379"]}
"""
SHOP = """\
applications:
- name: shop
  docker: {image: "python:3.13"}
  command: trap exit TERM; sleep 9999 & wait
  memory: 32M
  no-route: true
  health-check-type: process
  services: [shop-db]
  volumes: [uploads:/media]
"""


@pytest.fixture
def stack(site):
    with ExitStack() as stack:
        stack.enter_context(package_mirror(site))
        yield stack


@pytest.fixture
def laptop(site, stack):
    return site.boot("laptop", 100)


def replace_internet(stack, site, server, directory):
    """Configure the server to use local replacements for Docker Hub and Let's Encrypt.

    Return the CA.
    """
    images = {name: image_source(name) for name in ("python:3.13", BASE_IMAGE)}
    with server.network.entered():
        acme = stack.enter_context(pebble(site.shared / "pebble", 80))
        hub = stack.enter_context(registry.running(directory / "hub"))
        for name, source in images.items():
            hub.push(source, f"library/{name}")
    settings = (
        f'[cell.images.mirrors]\n"docker.io" = ["{hub.address}"]\n'
        f'[router.acme]\nserver = "{acme.server}"\nca_file = "/mnt/shared/pebble/pebble.pem"\n'
    )
    server.run("mkdir -p /etc/diegod/conf.d; cat > /etc/diegod/conf.d/test.toml", input=settings)
    return acme


def install_client_with_pipx(laptop):
    """Replace the package with a client from a checkout, and then delete that checkout."""
    laptop.run("dpkg --purge diegod; ! command -v diegod")
    install_packages(laptop, DEBIAN_12, "pipx")
    use_mirror(laptop, DEBIAN_12)
    tree.copy_to(laptop.path("/root/checkout"))
    laptop.run("cd checkout; PIPX_BIN_DIR=/usr/local/bin pipx install .", timeout_s=600)
    laptop.run("rm -r checkout")


@pytest.mark.parametrize("client", [pytest.param("package", marks=pytest.mark.ci), "pipx"])
def test_the_readme_deploys_an_app_with_a_database_on_debian_13(site, stack, tmp_path, client):
    """The server is the smallest one, is behind NAT, and has Ubuntu's sudo and coreutils.

    Only the ports 22, 80 and 443 are open, ufw limits SSH, sudo needs a password, and DNS is late.
    """
    cloud = Cloud(site)
    laptop, server = cloud.laptop, boot_rented(site, "m1", 1, DEBIAN_13, **SMALLEST)
    cloud.publish(server, PUBLIC)
    if client == "pipx":
        install_client_with_pipx(laptop)
    use_rust_tools(server)
    install_packages(server, DEBIAN_13, "ufw")
    enable_ufw(server)
    require_sudo_password(server)
    cloud.admit_only(22, 80, 443)
    shutil.copytree(tree.ROOT / APP, laptop.path(f"/root/{APP}"))
    acme = replace_internet(stack, site, server, tmp_path)
    with server.network.entered():
        acme.resolve_all("")
    cloud.serve_dns("apps.example.com")
    init, push = steps("README.md", "## Deploy an app with a database", on="laptop")
    check_setup(laptop, init.command)
    start_package_index(site, laptop)
    start_shop(laptop)
    name = "visits.apps.example.com"
    assert f"{name} has no valid certificate" in laptop.run(push.command, timeout_s=1200).stderr

    with server.network.entered():
        acme.resolve_all("127.0.0.1")
    cloud.serve_dns("apps.example.com", PUBLIC)
    import_busybox(laptop)
    laptop.run("mkdir shop; cd shop; cat > compose.yaml; diegod compose up -d", input=DATABASE)
    request = "curl -sS --cacert /mnt/shared/pebble/root.pem"
    check_update(site, laptop, push, f"{request} --fail --location http://{name}")
    assert ssh_logins(server) == 1
    page = laptop.run(f"{request} https://{name}").stdout
    query = "select count(*) || ' calls' from visits"
    assert page == laptop.run(f'diegod db shell visits-db -- -Atc "{query}"').stdout

    laptop.run("diegod lrp rm index -d packages")
    laptop.run("diegod status --check")
    check_dashboard(site, laptop, server)

    # The switch is inside the provider's firewall, so it now reaches every port.
    server.run("ufw disable")
    server.run(f"busybox wget -qO- http://{server.address}:{host_port(laptop, 'db', 'shop')}")
    for address in (PUBLIC, server.address6):
        assert open_ports(site, address) == USUAL_PORTS | {443}
    assert http_status(site, PUBLIC, "db.shop.apps.example.com") == 404
    assert http_status(site, PUBLIC, "db.apps.example.com") == 404
    names = {f"{each}.apps.example.com" for each in ("visits", "visits.default", "dashboard")}
    assert doctor_list(server) == (USUAL_PORTS | {443}, names)
    assert "diegod" not in server.run("ls /var/cache").stdout

    # The first automatic backups are due two minutes later. CI does not wait for them.
    if client == "pipx":
        wait_for_backups(laptop)
    else:
        laptop.run("diegod backup now")
    check_undo(site, laptop)
    if client == "pipx":
        check_snapshot(site, laptop)


def sql(laptop, database, statement):
    return laptop.run(f"diegod db shell {database} -- -N", input=statement).stdout.split()


def start_shop(laptop):
    """Create the data early, so that the time until its first backups passes during other steps."""
    laptop.run("diegod db create shop-db --engine mariadb", timeout_s=600)
    sql(laptop, "shop-db", "create table orders (id int); insert into orders values (1), (2)")
    laptop.run("mkdir app; cd app; cat > manifest.yml; diegod push", input=SHOP)
    laptop.run("diegod exec shop -- sh -c 'echo cat > /media/photo'")


def wait_for_backups(laptop):
    listing = "for each in db_shop-db_default uploads; do diegod volume backups $each -o name; done"
    laptop.run(f"until [ $({listing} | wc -l) -ge 2 ]; do sleep 10; done", timeout_s=420)


def check_undo(site, laptop):
    """The server has no memory for three databases, so one is deleted first, and returns last."""
    moment = laptop.run("date --iso-8601=ns").stdout.strip().replace(",", ".")
    restore_rows, restore_files, undelete = (
        replace(each, command=each.command.replace("10 minutes ago", moment))
        for each in steps("README.md", "## Undo a mistake", on="laptop")
    )
    laptop.run("diegod app rm visits")
    count = 'diegod db shell visits-db -- -Atc "select count(*) from visits"'
    visits = laptop.run(count).stdout
    assert undelete.command in laptop.run("diegod db rm visits-db --delete-data").stderr
    assert "visits-db" not in laptop.run("diegod db ls -o name").stdout

    sql(laptop, "shop-db", "delete from orders")
    print(restore_rows.run(site))
    assert sql(laptop, "shop-db-2", "select id from orders") == ["1", "2"]
    assert "@shop-db-2" in laptop.run("diegod exec shop -- printenv DATABASE_URL").stdout

    laptop.run("diegod exec shop -- rm /media/photo")
    print(restore_files.run(site))
    assert laptop.run("diegod exec shop -- cat /media/photo").stdout == "cat\n"

    laptop.run("diegod db rm shop-db")
    print(undelete.run(site))
    assert laptop.run(count).stdout == visits != "0\n"


def check_snapshot(site, laptop):
    laptop.run("diegod secret set later text=-", input="a mistake")
    for heading in ("## Go back to a local snapshot", "## Restore a backup"):
        print(*follow(site, "docs/howto/back-up-and-restore.md", heading))
    wait_for_output(laptop, "diegod secret ls", "db_shop-db")
    assert "later" not in laptop.run("diegod secret ls").stdout


def check_setup(laptop, command):
    status, screen = laptop.run_in_terminal(command, SUDO_PROMPT, PASSWORD)
    print(screen)
    assert status == 0
    email, dns = (line for line in screen.splitlines() if line.startswith("warning"))
    assert screen.startswith(email)
    assert "rejects addresses at example.com" in email
    assert dns.endswith(f"*.apps.example.com has no DNS record. Add one that points at {PUBLIC}")
    assert "connects through SSH" in screen


def check_update(site, laptop, push, request):
    loop = f"until [ -e pushed ]; do {request}; sleep 0.2; done; {request}"
    visitor = laptop.start(loop, stdout=subprocess.PIPE)
    laptop.run(f"sed -i 's/}} visits/}} calls/' {APP}/app.py")
    print(push.run(site))
    laptop.run("touch pushed")
    pages = visitor.communicate(timeout=60)[0].split()
    assert (visitor.returncode, pages[1], pages[-1]) == (0, "visits", "calls")


def check_dashboard(site, laptop, server):
    follow(site, "docs/howto/sign-in.md", "## Serve the dashboard", on="laptop")
    trusting = "SSL_CERT_FILE=/mnt/shared/pebble/root.pem"
    session = f"{trusting} curl -s https://dashboard.apps.example.com/session"
    until("it has a certificate", lambda: "error" in laptop.run(f"{session} || true").stdout, 90)
    commands = "find /proc -maxdepth 1 -user diegod -exec cat {}/cmdline ';' || true"
    assert "dashboard.hosted" in server.run(commands).stdout
    login = laptop.run(f"{trusting} diegod login $(diegod user link ann -q)")
    assert "Commands need TCP port 8889" in login.stderr
    as_ann = "DIEGOD_CLIENT_CERT=$(echo $files.crt) DIEGOD_CLIENT_KEY=$(echo $files.key)"
    laptop.run("diegod context use prod")
    listed = laptop.run(f"files=.config/diegod/logins/*/user; {as_ann} diegod app ls")
    assert "visits" in listed.stdout


def test_an_interrupted_setup_continues_on_debian_12_and_debian_13_joins(
    site, laptop, package, tmp_path
):
    m1, m2 = boot_rented(site, "m1", 1, DEBIAN_12), boot_rented(site, "m2", 2, DEBIAN_13)
    site.allow_ssh(laptop, m1, m2)
    m1.run("useradd -m admin; cp -r .ssh ~admin; chown -R admin ~admin")
    m1.run("echo 'admin ALL=NOPASSWD: ALL' > /etc/sudoers.d/admin")
    init = f"diegod machine init admin@{m1.address}"

    # A new server is updating itself, so its locks are taken. The user presses Ctrl-C later.
    hold = "perl -e 'use Fcntl; open(F, q(>), shift); $l = pack(q(ssx60), F_WRLCK, 0);"
    hold += " fcntl(F, F_SETLK, $l) or die; sleep shift'"
    m1.start(f"{hold} /var/lib/apt/lists/lock 8")
    m1.start(f"{hold} /var/lib/dpkg/lock-frontend 20")
    first = laptop.start(init, stderr=subprocess.PIPE, start_new_session=True)
    until("apt installs the programs", m1.path("/usr/bin/skopeo").exists, 600)
    os.killpg(first.pid, signal.SIGINT)
    assert "Traceback" not in first.communicate()[1]

    # The power fails while the cluster is being created.
    second = laptop.start(init, stderr=subprocess.DEVNULL)
    until("init has written the settings", m1.path("/etc/diegod/diegod.toml").exists, 600)
    layers, site.layers = site.layers, m1.layers
    m1.power_off()
    m1, site.layers = site.boot("m1", 1), layers
    second.wait(120)
    assert "moved the files of an unfinished setup" in laptop.run(init, timeout_s=600).stderr
    assert laptop.run("diegod task run echo ran").stdout == "ran\n"
    assert m1.run("dpkg-query -W busybox-static lego")

    # Nothing changes when the command runs again, and another computer gets access.
    assert "is already m1 of cluster prod" in laptop.run(init).stderr
    assert laptop.run(f"export XDG_CONFIG_HOME=/root/other; {init}; diegod task ls -o name").stdout
    for command in (f"{init} --name test", f"diegod machine init root@{m2.address}"):
        assert laptop.run(command, check=False).returncode == 4

    add = f"diegod machine add root@{m2.address}"
    shutil.copy(package, laptop.path("/root/diegod.deb"))
    mismatch = laptop.run(f"{add} --package diegod.deb", check=False)
    assert mismatch.returncode == 2
    assert "is for Python 3.11, but root@10.0.0.2 has Python 3.13" in mismatch.stderr
    laptop.run(add, timeout_s=600)
    assert "is already m2 of cluster prod" in laptop.run(add).stderr
    assert laptop.run("diegod task run --on m2 echo joined").stdout == "joined\n"

    # Each machine builds the version of the client.
    shutil.copy(with_version(package, "99.0.0", tmp_path), laptop.path("/root/next.deb"))
    laptop.run("dpkg -i next.deb")
    until("health", lambda: not laptop.run("diegod status --check", check=False).returncode, 90)
    assert __version__ in laptop.run("diegod upgrade run --stable-for 5s", timeout_s=900).stdout
    assert all("99.0.0" in host.run("diegod --version").stdout for host in (m1, m2))
