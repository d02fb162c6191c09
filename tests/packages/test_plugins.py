"""A third party's plugin on packaged servers. The tests share one cluster, and run in order."""

import json
import shutil
import zipfile

import pytest

from tests.packages.machines.rented_servers import (
    DEBIAN_12,
    DEBIAN_13,
    boot_rented,
    install_packages,
    package_mirror,
    use_mirror,
)

pytestmark = [pytest.mark.root, pytest.mark.cluster]

STORE = "/opt/diegod-plugins"
INSTALL, REMOVE = (f"diegod plugin {verb} --stable-for 1s" for verb in ("install", "rm"))
BACKENDS = "/etc/diegod/conf.d/backends.toml"
UNITS = "systemctl show --value -p InvocationID diegod-control diegod-cell"
SLEEPER = "pgrep -xf 'sleep 9999'"
PLUGIN = """\
from diegod.plugins import *
@hookimpl
def diegod_{0}():
    yield {1}Plugin(name="{2}", interface_version=1, factory=lambda *_: 1 / 0)
"""


def wheel(site, name, code="", *, version="1", python="py3", requires=(), extra_file="") -> str:
    """Create a wheel in the machines' package index. With `code`, it has an entry point."""
    file, info = f"{name}-{version}-{python}-none-any.whl", f"{name}-{version}.dist-info"
    metadata = f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n"
    files = {
        f"{name}.py": code,
        f"{info}/METADATA": metadata + "".join(f"Requires-Dist: {each}\n" for each in requires),
        f"{info}/WHEEL": f"Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: {python}-none-any\n",
        f"{info}/entry_points.txt": f"[diegod]\n{name} = {name}\n" if code else "",
        f"{info}/RECORD": "",
    }
    with zipfile.ZipFile(site.shared / file, "w") as archive:
        for path, text in (files | ({extra_file: ""} if extra_file else {})).items():
            archive.writestr(path, text)
    return f"/mnt/shared/{file}"


def add_index(host):
    host.run("sed -i 's,^find-links.*,& /mnt/shared,' /etc/pip.conf")


def error_of(host, line):
    done = host.run(line, check=False, timeout_s=1200)
    assert done.returncode, done.stderr
    assert "internal error" not in done.stderr
    return done.stderr


def installed(laptop):
    rows = map(json.loads, laptop.run("diegod plugin status -o json").stdout.splitlines())
    return [(row["machine"], row["package"], row["on_new_machines"]) for row in rows]


@pytest.fixture(scope="module")
def site(module_site):
    with package_mirror(module_site):
        yield module_site


@pytest.fixture(scope="module")
def m1(site):
    host = site.boot("m1", 1)
    use_mirror(host, DEBIAN_12)
    add_index(host)
    install_packages(host, DEBIAN_12, "bubblewrap")
    return host


@pytest.fixture(scope="module")
def laptop(site, m1):
    """A laptop that has installed a backend from `plugin new` on the cluster.

    The backend has a dependency whose wheels are specific to one Python version.
    """
    host = site.boot("laptop", 100)
    site.allow_ssh(host, m1)
    host.run(f"diegod machine init root@{m1.address}")
    host.run("diegod lrp run sleeper -m 16 -- sleep 9999")
    assert "diegod plugin install" in host.run("diegod plugin new backend box").stderr
    for python in ("cp311", "cp313"):
        wheel(site, "native", python=python)
    host.run("""sed -i 's/^dependencies.*/dependencies = ["native", "numpy"]/' diegod-box/*.toml""")
    host.run("echo import native >> diegod-box/diegod_box/__init__.py")
    before = m1.run(f"{SLEEPER}; {UNITS}").stdout.split()
    print(host.run(f"{INSTALL} diegod-box", timeout_s=600).stderr)
    after = m1.run(f"{SLEEPER}; {UNITS}").stdout.split()
    assert [old == new for old, new in zip(before, after, strict=True)] == [True, True, False]
    settings = '[cell]\nbackends = ["box", "runc"]\n'
    m1.run(f"install -Dm644 /dev/stdin {BACKENDS}; systemctl restart diegod-cell", input=settings)
    return host


@pytest.mark.ci
def test_a_new_backend_runs_a_container(site, laptop, m1):
    laptop.run("diegod lrp run boxed -m 16 -- sleep 8888")
    assert m1.run("ps -o comm= $(ps -o ppid= $(pgrep -xf 'sleep 8888'))").stdout == "bwrap\n"
    laptop.run("diegod lrp rm boxed")
    assert installed(laptop) == [("m1", "diegod-box", True)]
    assert "m1: no change" in laptop.run(f"{INSTALL} diegod-box").stderr


def test_the_optional_gvisor_backend_is_installed_by_its_name(site, laptop, m1):
    shutil.copy(shutil.which("runsc"), site.shared)
    m1.run("install /mnt/shared/runsc /usr/local/bin/")
    laptop.run(f"{INSTALL} gvisor", timeout_s=600)
    before, restart = m1.run(f"cat {BACKENDS}").stdout, "systemctl restart diegod-cell"
    m1.run(f"cat > {BACKENDS}; {restart}", input=before.replace('"runc"', '"runc", "gvisor"'))
    assert "gVisor" in laptop.run("diegod task run --backend gvisor -- busybox dmesg").stdout
    m1.run(f"cat > {BACKENDS}; {restart}", input=before)
    laptop.run(f"{REMOVE} diegod-gvisor", timeout_s=600)


def test_a_rejected_change_restarts_nothing_and_leaves_no_files(site, laptop, m1):
    state = f"{UNITS}; ls {STORE} {STORE}/sources/*"
    before, check = m1.run(state).stdout, PLUGIN.format("checks", "Check", "good")
    wheel(site, "pluggy", version="0.1")
    for source, reason in (
        (wheel(site, "broken", "import absent"), "No module named 'absent'"),
        (wheel(site, "library"), "provides no plugin"),
        (wheel(site, "rival", PLUGIN.format("backends", "Backend", "runc")), "both provide"),
        (wheel(site, "diegod_runc", check), "cannot replace"),
        (wheel(site, "old", check, requires=["pluggy<1"]), "pluggy<1"),
        (wheel(site, "hiding", check, extra_file="google/__init__.py"), "module google"),
    ):
        print(error := error_of(laptop, f"{INSTALL} {source}"))
        assert reason in error
    assert "cell.backends" in error_of(laptop, f"{REMOVE} diegod-box")
    assert "Installed: diegod-box" in error_of(laptop, f"{REMOVE} box")
    assert m1.run(state).stdout == before


def test_an_update_with_which_the_cell_does_not_start_is_rolled_back(site, laptop, m1):
    state = f"{SLEEPER}; readlink {STORE}/current; systemctl is-active diegod-cell"
    before = m1.run(state).stdout
    update = wheel(site, "diegod_box", PLUGIN.format("backends", "Backend", "box"))
    assert "previous plugins were restored" in error_of(laptop, f"{INSTALL} {update}")
    assert m1.run(state).stdout == before


def test_a_new_machine_gets_the_plugin_and_an_upgrade_rebuilds_it(site, laptop, m1):
    laptop.run(f"diegod plugin new strategy own; {INSTALL} diegod-own --machine m1", timeout_s=600)
    assert "ready" in m1.run("cd /; runuser -u diegod diegod plugin show own").stdout
    m2 = boot_rented(site, "m2", 2, DEBIAN_13)
    add_index(m2)
    site.allow_ssh(laptop, m2)
    add = f"diegod machine add root@{m2.address}"
    m1.run(f"truncate --size +1 {STORE}/sources/diegod-box/*")
    assert "m1: its copy has been modified" in error_of(laptop, add)
    laptop.run(f"{INSTALL} diegod-box; rm -r diegod-box")
    laptop.run(add, timeout_s=600)
    assert installed(laptop) == [
        ("m1", "diegod-box", True),
        ("m1", "diegod-own", False),
        ("m2", "diegod-box", True),
    ]

    # After a release upgrade, the package for Python 3.13 finds the plugins of Python 3.11.
    wheel(site, "native", version="2", python="cp313")
    m1.run(f"cp -a {STORE} /mnt/shared/store")
    m2.run(f"rm -r {STORE}; cp -a /mnt/shared/store {STORE}")
    failed = m2.run("PIP_FIND_LINKS=/nowhere dpkg-reconfigure diegod").stdout
    assert "diegod-plugins: the plugins were not rebuilt" in failed
    assert "diegod-plugins" not in m2.run("dpkg-reconfigure diegod").stdout
    assert m2.run(f"cd {STORE}/current/wheels; ls native*").stdout.startswith("native-1-cp313")
    assert "ready" in m2.run("diegod plugin show box").stdout


def test_plugins_are_removed_from_all_machines(site, laptop, m1):
    m1.run(f"rm {BACKENDS}")
    names = " ".join(name for _, name, _ in installed(laptop))
    print(laptop.run(f"{REMOVE} {names}", timeout_s=600).stderr)
    assert installed(laptop) == []
    assert "plugin." not in laptop.run("diegod config get").stdout
    assert m1.run(f"find {STORE} -name '*box*'").stdout == ""
    assert laptop.run("diegod task run -- echo hello").stdout == "hello\n"
