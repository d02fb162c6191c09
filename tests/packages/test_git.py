"""Machines follow a repository on an OpenSSH server, through an upgrade and lost machines."""

import json
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from diegod.deploy.git.runner_source import requirements
from tests.cluster.pebble import pebble
from tests.cluster.waiting import until
from tests.packages.machines.cloud import SMALLEST, Cloud
from tests.packages.machines.installed import layers_with
from tests.packages.machines.rented_servers import DEBIAN_13, boot_rented, package_mirror
from tests.packages.machines.site import GATEWAY
from tests.packages.members import wait_for_output
from tests.packages.pages import follow, steps
from tests.packages.releases import PREVIOUS_RELEASE, package_of, with_version
from tests.packages.services import app_sources
from tests.packages.services.outside_servers import name_server
from tests.packages.test_rebuild import PAGE, start_sftp_server
from tests.packages.test_upgrade import NEXT, join, wait_for_health
from tests.push.image_parts import debian_root
from tests.push.packages import add_pypi

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(2400)]

TUTORIAL, ADDRESS = "docs/tutorial/git.md", "203.0.113.7"
NAMES = ("shop", "shop.default", "feature-a-4e85ee", "feature-a-4e85ee.shop-previews")


@pytest.fixture
def stack(site):
    add_pypi(*requirements([]))
    with ExitStack() as stack:
        yield stack


def start_forge(site, developer):
    """Boot a Git server. It and the developer's machine get Git from Gitea's image."""
    forge, root = site.boot("forge", 30), debian_root("git", "git", "git-lfs", "curl")
    site.allow_ssh(developer, forge)
    for host in (forge, developer):
        for name in ("git", "git-upload-pack", "git-receive-pack"):
            shutil.copy(root / "usr/bin" / name, host.path("/usr/bin"))
    forge.run("useradd -m -p '*' git; cp -r .ssh ~git; git init --bare -b main ~git/team/shop.git")
    forge.run("chown -R git ~git")
    developer.run("git config --global user.name Ann; git config --global user.email a@example.com")
    return forge


def add_deploy_key(client, forge):
    def key():
        return re.search("ssh-ed25519 .*", client.run("sleep 5; diegod app show shop || :").stdout)

    forge.run("cat >> ~git/.ssh/authorized_keys", input=f"{until('the key', key, 900)[0]}\n")


def test_the_tutorial_deploys_a_repository_with_https_on_the_smallest_server(site, stack, tmp_path):
    stack.enter_context(package_mirror(site))
    cloud = Cloud(site)
    laptop, settings = cloud.laptop, app_sources.start_registry(stack, site, tmp_path)
    server, forge = boot_rented(site, "m1", 1, DEBIAN_13, **SMALLEST), start_forge(site, laptop)
    with site.switch.entered():
        acme = stack.enter_context(pebble(site.shared / "pebble", 80, listen="0.0.0.0"))
        for name in NAMES:
            acme.resolve(f"{name}.apps.example.com", ADDRESS)
    url = acme.server.replace("localhost", "acme.test")
    settings += f'[router.acme]\nserver = "{url}"\nca_file = "/mnt/shared/pebble/pebble.pem"\n'
    cloud.publish(server, ADDRESS)
    cloud.publish(forge, "203.0.113.30")
    cloud.allow(server, forge)
    app_sources.add_settings(server, settings)
    server.run(f"echo {GATEWAY} acme.test >> /etc/hosts")
    stack.enter_context(name_server(site, GATEWAY, "forge.example.com", "203.0.113.30"))
    laptop.run(f"echo {ADDRESS} {' '.join(f'{x}.apps.example.com' for x in NAMES)} >> /etc/hosts")
    laptop.run("echo cacert=/mnt/shared/pebble/root.pem > .curlrc")
    laptop.run("printf 'Host forge.example.com\\nHostName 203.0.113.30\\n' > .ssh/config")
    follow(site, "docs/tutorial/server.md", "## Create the cluster", on="laptop")
    app_sources.start_package_index(site, laptop)
    laptop.run("diegod domain allow shop-previews packages")
    app_sources.write_files(laptop, "manifest.yml")

    with ThreadPoolExecutor() as reader:
        reader.submit(add_deploy_key, laptop, forge)
        print(*follow(site, TUTORIAL, "## Connect the repository", on="laptop"))
    for heading in ("## Push a commit", "## Preview a branch"):
        print(*follow(site, TUTORIAL, heading, on="laptop"))
    until(
        "the data is deleted", lambda: "feature" not in laptop.run("diegod volume ls").stdout, 180
    )
    laptop.run("diegod status --check")


def deployments(host):
    lines = host.run("diegod app deployments shop -o json", check=False).stdout.splitlines()
    return [*map(json.loads, lines)]


def await_states(host, *states):
    until(f"the states {states}", lambda: [x["state"] for x in deployments(host)] == [*states], 300)


def create_repository(developer, forge):
    """Create a repository. Return its URL, and a function that pushes a commit."""
    url = f"git@{forge.address}:team/shop.git"
    developer.run("git init -b main shop; touch shop/requirements.txt")

    def commit(subject, release="true"):
        procfile = f"web: python -m http.server $PORT # {subject}\nrelease: {release}\n"
        push = f"cd shop; cat >Procfile; git add .; git commit -m {subject}; git push {url} main"
        developer.run(push, input=procfile)

    return url, commit


def test_deployments_continue_with_an_old_cell_an_upgrade_and_a_new_host_key(
    site, stack, package, tmp_path, tmp_path_factory
):
    (m1,), developer = site.cluster(1), site.boot("developer", 31)
    forge = start_forge(site, developer)
    old = package_of(PREVIOUS_RELEASE, tmp_path_factory.mktemp("source"))
    site.layers = layers_with(old, tmp_path_factory.mktemp("old"))
    m2, settings = site.boot("m2", 2), app_sources.start_registry(stack, site, tmp_path)
    join(m1, m2, "cell")
    for each in (m1, m2):
        app_sources.add_settings(each, settings)
        each.run("systemctl restart diegod-cell")
    app_sources.start_package_index(site, m1)
    url, commit = create_repository(developer, forge)
    commit("one")
    m1.run(f"diegod app connect shop {url} --detach", timeout_s=900)
    add_deploy_key(m1, forge)
    m1.run("diegod app connect shop", timeout_s=400)
    previews = "diegod app previews shop --branch 'feature/*' --route '*.example.com' --yes"

    site.allow_ssh(m1, m2)
    shutil.copy(with_version(package, NEXT, tmp_path), m1.path("/root"))
    wait_for_health(m1)
    print(m1.run("diegod upgrade run diegod_*.deb --stable-for 5s", timeout_s=1200).stderr)
    version = "diegod exec git_poller -- python3 -c 'import diegod; print(diegod.__version__)'"
    wait_for_output(m1, version, NEXT)
    m1.run(previews)
    commit("two")
    await_states(m1, "DEPLOYED", "DEPLOYED")

    forge.run("rm /etc/ssh/ssh_host_*; ssh-keygen -A; systemctl restart ssh")
    developer.run(f"ssh-keyscan {forge.address} > .ssh/known_hosts")
    commit("three")
    key = forge.run("ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key").stdout.split()[1]
    assert f"has changed to {key}" in m1.run("diegod app connect shop", check=False).stderr
    assert len(deployments(m1)) == 2
    m1.run(f"diegod app connect shop --host-key {key}", timeout_s=600)
    await_states(m1, "DEPLOYED", "DEPLOYED", "DEPLOYED")


def test_a_lost_machine_and_a_rebuild_repeat_no_release_command(site, stack, tmp_path):
    machines = site.cluster(3)
    m1, developer = machines[0], site.boot("developer", 31)
    forge, settings = (
        start_forge(site, developer),
        app_sources.start_registry(stack, site, tmp_path),
    )
    for each in machines:
        app_sources.add_settings(each, settings)
        each.run("systemctl restart diegod-cell")
    app_sources.start_package_index(site, m1)
    url, commit = create_repository(developer, forge)

    commit("one")
    m1.run("diegod cell cordon m1")  # it has the test's client and the package index
    m1.run(f"diegod app connect shop {url} --detach", timeout_s=900)
    add_deploy_key(m1, forge)
    m1.run("diegod app connect shop", timeout_s=900)

    commit("two", "echo migrating; sleep 20")
    m1.run("diegod app deploy shop --detach")
    wait_for_output(m1, "diegod app logs shop --deployment", "Uploading")
    task = m1.run(f"diegod task show {deployments(m1)[0]['task_guid']} -o json").stdout
    victim = json.loads(task)["cell_id"]
    m1.run(f"diegod bbs transfer {victim}")
    wait_for_output(m1, "diegod app logs shop --deployment", "\nmigrating")
    site.hosts[victim].power_off()
    await_states(m1, "FAILED", "DEPLOYED")
    wait_for_output(m1, "diegod status", "is not deployed")
    commit("three")
    await_states(m1, "DEPLOYED", "FAILED", "DEPLOYED")

    start_sftp_server(site, m1)
    m1.run(f"diegod machine rm {victim} --yes; diegod lrp rm index -d packages")
    m1.run(steps(PAGE, "## Set up off-site backups")[0].command, timeout_s=600)
    saved = m1.run("cat prod.recovery").stdout
    commit("four")
    m1.run("diegod app deploy shop", timeout_s=600)
    for each in machines:
        site.wipe(each.name)
    n1 = site.boot("n1", 11)
    app_sources.add_settings(n1, settings)
    n1.run("cat > prod.recovery", input=saved)
    n1.run(steps(PAGE, "## Rebuild from nothing")[0].command, timeout_s=600)
    await_states(n1, "HELD", "DEPLOYED", "FAILED", "DEPLOYED")
    commit("five")
    await_states(n1, "DEPLOYED", "HELD", "DEPLOYED", "FAILED", "DEPLOYED")
