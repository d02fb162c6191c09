"""Local replacements for Docker Hub, PyPI and Debian's mirror, from which machines build."""

import shutil
from pathlib import Path

from tests.images import registry
from tests.packages.machines.site import GATEWAY
from tests.push import packages
from tests.push.base_images import image_source
from tests.push.database_packages import BASE_IMAGE, RELEASE
from tests.repo import tree

#: The index stands in for public servers, so every domain may reach it.
_PREPARE_DOMAIN = (
    "diegod config set grants --domain packages --cell m1 path=/mnt/shared/index:ro;"
    "diegod domain isolate packages --off"
)


def start_registry(stack, site, directory, names=("nginx:stable", "python:3.13", BASE_IMAGE)):
    """Start a mirror of Docker Hub, and return the settings with which a cell uses it."""
    images = {name: image_source(name) for name in names}
    with site.switch.entered():
        hub = stack.enter_context(registry.running(directory / "hub", host=GATEWAY))
        for name, source in images.items():
            hub.push(source, f"library/{name}")
    hubs = f'["{hub.address}"]'
    return f'[cell.images]\ninsecure = {hubs}\nmirrors = {{ "docker.io" = {hubs} }}\n'


def add_settings(host, settings):
    host.run("mkdir -p /etc/diegod/conf.d; cat >/etc/diegod/conf.d/test.toml", input=settings)


def start_package_index(site, client):
    """Start the images' package index as an LRP on m1, with minimal reserved resources."""
    packages.add_pypi("flask", "gunicorn", "psycopg[binary]")
    for name in ("pypi", RELEASE):
        shutil.copytree(packages.PACKAGES / name, site.shared / "index" / name)
    shutil.copy(Path(packages.__file__).with_name("index_server.py"), site.shared / "index")
    client.run(
        f"{_PREPARE_DOMAIN};"
        "diegod lrp run index -d packages --image python:3.13 --port 8080 --check tcp:8080 "
        "-m 4 --memory-limit 128 --oom-score-adj -900 "
        "-v /mnt/shared/index:/index:ro -w /index -- python index_server.py",
        timeout_s=600,
    )


def start_debian_mirror(site, client):
    """Start an index like `start_package_index`, but only for apt. It needs no image."""
    shutil.copytree(packages.PACKAGES / RELEASE, site.shared / "index" / RELEASE)
    client.run(
        f"{_PREPARE_DOMAIN};"
        "diegod lrp run index -d packages --port 8080 -v /mnt/shared/index:/index:ro "
        "-- httpd -f -p 8080 -h /index"
    )


def write_files(host, *more):
    """Copy the app of the README and the tutorial to the directory `visits`."""
    for name in ("app.py", "requirements.txt", *more):
        content = (tree.ROOT / "docs/examples/visits" / name).read_text()
        host.run(f"mkdir -p visits; cat > visits/{name}", input=content)
