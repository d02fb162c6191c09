"""The sandbox test suites of Inspect and LangChain, against the examples of the manual."""

import shutil
import subprocess
import sys
from xml.etree import ElementTree

import pytest

from tests.cluster.dev import dev_cluster
from tests.cluster.terminal import new_terminal
from tests.images.debian import unpack, with_dependencies
from tests.images.packing import run
from tests.repo.tree import ROOT

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]

CACHE = ROOT / ".cache/packages/agent-frameworks"
IMAGE = "agents:1"
DEBIAN = ("python3", "bash", "coreutils", "findutils", "grep", "procps", "tar", "gzip")
DEBIAN += ("dash", "adduser", "perl-base", "python-is-python3", "login", "libpam-runtime")
#: For each example: its libraries, and the number of its tests with these versions.
EXAMPLES = {
    "inspect_provider": (("inspect-ai==0.3.299", "pytest-asyncio"), 51),
    "langchain": (("deepagents==0.6.12", "langchain-tests==1.1.9"), 86),
}


@pytest.fixture(scope="module")
def dev(tmp_path_factory):
    directory = tmp_path_factory.mktemp("agents")
    root, archive = directory / "root", str(directory / "root.tar")
    unpack(with_dependencies(DEBIAN), CACHE, root)
    (root / "home").mkdir(exist_ok=True)
    (root / "etc/pam.d/chfn").write_text(
        "auth sufficient pam_rootok.so\naccount required pam_permit.so\n"
    )
    (root / "etc/pam.d/other").write_text("")  # it includes files that a package's script creates
    run("tar", "-C", str(root), "-cf", archive, ".")
    with dev_cluster(new_terminal(directory / "home"), "runc,gvisor") as dev:
        arguments = ("--name", IMAGE, "--cmd", "sh", "--wait")
        dev.run("image", "import", archive, *arguments, timeout_s=300).succeeded()
        yield dev


@pytest.mark.parametrize(
    ("example", "backend"), [*((each, "") for each in EXAMPLES), ("inspect_provider", "gvisor")]
)
def test_the_example_passes_the_frameworks_test_suite(dev, example, backend, tmp_path):
    (libraries, count), python = EXAMPLES[example], CACHE / example / "bin/python"
    run(sys.executable, "-m", "venv", str(CACHE / example))
    install = [python, "-m", "pip", "install", "-q", "--no-compile", "-e", ROOT, *libraries]
    subprocess.run(install, check=True)
    directory = shutil.copytree(ROOT / "docs/examples" / example, tmp_path / example)
    options = ("-q", "--tb=short", "--junitxml=report.xml", f"--basetemp={tmp_path / 'tmp'}")
    subprocess.run(
        [python, "-m", "pytest", "--asyncio-mode=auto", "test_standard.py", *options],
        cwd=directory,
        env=dev.terminal.environ | {"SANDBOX_IMAGE": IMAGE, "SANDBOX_BACKEND": backend},
        check=True,
    )
    suite = ElementTree.parse(directory / "report.xml").find("testsuite")
    assert (suite.get("tests"), suite.get("skipped")) == (str(count), "0")
