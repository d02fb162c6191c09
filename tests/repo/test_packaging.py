"""The files needed to build and install diegod elsewhere: metadata and the lock file."""

import ast
import re
import sys
import tomllib
from collections.abc import Iterable, Mapping
from functools import cache
from importlib.metadata import distribution, packages_distributions
from pathlib import Path
from typing import Any

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version

from tests.repo import tree
from tests.repo.sources import imported
from tools import lock
from tools.packages import pins as package_pins

#: This package needs the extra `testing`, which is for plugin authors.
TESTING = tree.ROOT / "diegod/testing"
#: The hosts that files may mention: addresses, examples, and the sites of the licence and gRPC.
#: Package indexes are not allowed, because each machine configures its own.
SITES = re.compile(
    r"[^.]+|[\d.]+|(.+\.)?example(\.com)?|www\.(apache|w3)\.org|grpc\.io|.+\.(internal|localhost)"
    r"|(.+\.)?letsencrypt\.org"
    r"|login\.microsoftonline\.com|accounts\.google\.com|gitlab\.com"  # issuers, in access.md
    # The sources of docs/comparison.md.
    r"|docs\.(docker\.com|k3s\.io|dokploy\.com)|developer\.hashicorp\.com"
    r"|kamal-deploy\.org|uncloud\.run|coolify\.io"
    r"|index\.docker\.io"  # the key under which credential helpers store the login for Docker Hub
    r"|gvisor\.dev"  # its releases, and its list of system calls
    r"|json-schema\.org|git-lfs\.github\.com"  # they identify file formats, and are never requested
)
#: The strings are concatenated so that the search does not match this file.
_PLACES = ("--index" + "-url", "--extra-index" + "-url", "file:" + "///")


def project(path: Path) -> dict[str, Any]:
    return tomllib.loads(path.read_text(encoding="utf-8"))


def pins() -> dict[str, list[Version]]:
    """Return each package's locked versions. There are several if they depend on the computer."""
    found: dict[str, list[Version]] = {}
    for name, version in re.findall(r"^([\w.-]+)==([^\s;]+)", lock.LOCK.read_text(), re.MULTILINE):
        found.setdefault(canonicalize_name(name), []).append(Version(version))
    return found


def applying(lines: Iterable[str], system: str, machine: str, python: str) -> list[Requirement]:
    """Return the requirements whose markers select this computer."""
    target = {"sys_platform": system, "platform_machine": machine}
    target |= {"python_version": python, "python_full_version": f"{python}.0"}
    return [x for x in map(Requirement, lines) if x.marker is None or x.marker.evaluate(target)]


@pytest.mark.parametrize("python", ["3.11", "3.13"])
@pytest.mark.parametrize(
    ("system", "machine"), [("linux", "x86_64"), ("linux", "aarch64"), ("darwin", "x86_64")]
)
def test_the_lock_file_has_every_requirement_of_the_projects(
    system: str, machine: str, python: str
) -> None:
    lines = re.findall(r"^([\w.-]+==.*) \\$", lock.LOCK.read_text(), re.MULTILINE)
    locked = applying(lines, system, machine, python)
    pinned = {each.name: str(each.specifier).removeprefix("==") for each in locked}
    missing = [
        asked
        for asked in applying(lock.direct_requirements(tree.ROOT), system, machine, python)
        if (name := canonicalize_name(asked.name)) not in pinned
        or pinned[name] not in asked.specifier
    ]
    assert missing == [], "run tools/lock.py"


@pytest.mark.parametrize("machine", ["x86_64", "arm64"])
def test_only_intel_macs_stay_on_the_last_cryptography_with_a_wheel_for_them(machine: str) -> None:
    """tests/cluster/clients/test_installers.py checks all wheels against the package index."""
    needed = applying(lock.direct_requirements(tree.ROOT), "darwin", machine, "3.13")
    allows_49 = all("49.0" in each.specifier for each in needed if each.name == "cryptography")
    assert allows_49 == (machine == "arm64")


def _name(requirement: str) -> str:
    return canonicalize_name(Requirement(requirement).name)


def test_the_lock_file_has_hashes_and_no_urls_or_paths() -> None:
    text = lock.LOCK.read_text()
    entries = re.split(r"\n(?=[a-z])", text.partition("\n\n")[0])
    unhashed = [entry for entry in entries if "==" in entry and "--hash=sha256:" not in entry]
    assert len(entries) > 40
    assert unhashed == []
    assert not re.search(r"://|@ |/|^-", re.sub(r"^#.*$", "", text, flags=re.MULTILINE))


def test_the_lock_file_has_the_build_dependencies() -> None:
    """Otherwise `pip install --no-build-isolation` fetches an unpinned package, or fails."""
    assert {"hatchling", "editables", "setuptools"} <= pins().keys()


def test_our_own_distributions_are_not_in_the_lock() -> None:
    assert [name for name in pins() if name.startswith("diegod")] == []


@pytest.mark.parametrize("path", lock.project_files(tree.ROOT), ids=tree.name_of)
def test_a_distribution_requires_exactly_the_packages_that_it_imports(path: Path) -> None:
    about = project(path)["project"]
    asked = {_name(line) for line in about.get("dependencies", [])}
    packages = project(path)["tool"]["hatch"]["build"]["targets"]["wheel"]["packages"]
    roots = {path.parent / each for each in packages}
    modules = [p for p in tree.product_modules() if roots & {*p.parents}]
    needed = _distributions([p for p in modules if TESTING not in p.parents])
    own = {"diegod", *(canonicalize_name(each.name) for each in roots)}
    assert needed - own == asked
    for_tests = {_name(line) for line in about.get("optional-dependencies", {}).get("testing", [])}
    assert _distributions(modules) <= asked | for_tests | own


def _distributions(modules: list[Path]) -> set[str]:
    """Return the distributions that these modules import, including inside functions."""
    names = {name for path in modules for name in _imports(path)}
    return {_distribution_of(name) for name in names if not _is_standard(name)}


@cache
def _imports(path: Path) -> frozenset[str]:
    return frozenset(name for _, name in imported(ast.parse(path.read_text(encoding="utf-8"))))


def _is_standard(module: str) -> bool:
    return module.partition(".")[0] in sys.stdlib_module_names


def _distribution_of(module: str) -> str:
    """Return the distribution that provides a module. Several share the `google` namespace."""
    if module.startswith("google."):
        return "protobuf" if module.startswith("google.protobuf") else "googleapis-common-protos"
    first = module.partition(".")[0]
    if first.startswith("diegod"):
        return canonicalize_name(first)
    [name, *_] = _installed()[first]
    return canonicalize_name(name)


@cache
def _installed() -> Mapping[str, list[str]]:
    """Map top-level packages to distributions. This reads each distribution's file list."""
    return packages_distributions()


@pytest.mark.parametrize("path", lock.project_files(tree.ROOT), ids=tree.name_of)
def test_each_distribution_has_the_required_metadata(path: Path) -> None:
    about = project(path)
    assert about["build-system"]["build-backend"] == "hatchling.build"
    assert about["project"]["license"] == "Apache-2.0"
    assert about["project"]["requires-python"] == ">=3.11"
    assert about["project"]["description"].endswith(".")


def test_each_plugin_has_one_entry_point() -> None:
    for path in lock.project_files(tree.ROOT)[1:]:
        about = project(path)["project"]
        name = about["name"].removeprefix("diegod-").replace("-", "_")
        package = f"diegod_{name}"  # or its module `plugin`, if the import must be fast
        assert about["entry-points"]["diegod"] in ({name: package}, {name: f"{package}.plugin"})


def test_pip_never_fetches_a_diegod_package_from_an_index() -> None:
    """This project does not own the name diegod on PyPI."""
    projects = [path for path in tree.all_files() if path.name.startswith("pyproject.toml")]
    assert len(projects) >= 6
    for path in projects:
        about = project(path)["project"]
        groups = [about.get("dependencies", []), *about.get("optional-dependencies", {}).values()]
        assert not [line for group in groups for line in group if lock.is_ours(line)], path
    by_name = re.compile(
        r"""(pipx?|uv tool|uv pip) install +['"]?diegod[\w\[\]-]*['"]?(\s*$|`)""", re.M
    )
    assert not [path for path in tree.text_files() if by_name.search(path.read_text("utf-8"))]


def required_by(*names: str) -> set[str]:
    """Return the distributions that these need, directly or indirectly."""
    found, left = set(), list(names)
    while left:
        for each in map(Requirement, distribution(left.pop()).requires or ()):
            name = canonicalize_name(each.name)
            if name not in found and (each.marker is None or each.marker.evaluate({"extra": ""})):
                found.add(name)
                left.append(name)
    return found


def test_a_server_installs_exactly_what_the_distributions_need() -> None:
    runtime = required_by("diegod", "diegod-runc", "diegod-docker")
    assert {name for name in runtime if not lock.is_ours(name)} == package_pins.RUNTIME
    assert required_by("hatchling") | {"hatchling", "setuptools"} == package_pins.BUILD


def test_no_file_mentions_a_package_index_or_a_local_path() -> None:
    clone = str(tree.ROOT)
    found = []
    for path in tree.text_files():
        text = path.read_text(encoding="utf-8")
        found += [f"{tree.name_of(path)}: {place}" for place in (clone, *_PLACES) if place in text]
    assert found == []


def test_no_file_mentions_a_site_outside_the_allow_list() -> None:
    found = []
    for path in tree.text_files():
        for site in re.findall(r"https?://([\w.-]+)", path.read_text(encoding="utf-8")):
            if not SITES.fullmatch(site):
                found.append(f"{tree.name_of(path)}: {site}")
    assert found == []


def test_the_debian_package_pins_the_locked_versions_for_each_python() -> None:
    several = {name for name, versions in pins().items() if len(versions) > 1}
    assert several
    asked = package_pins.pins(several)
    for name in several:
        assert len(re.findall(rf"^{re.escape(name)}==", asked, re.MULTILINE)) == len(pins()[name])


def test_the_virtual_machine_has_every_dependency_of_the_debian_package() -> None:
    """`make test SUITE=vm` installs the package without a mirror."""
    control = (tree.ROOT / "packaging/deb/control").read_text()
    script = (tree.ROOT / "tools/vm.sh").read_text()
    installed = set(",".join(re.findall(r"^PACKAGES=(.*)$", script, re.MULTILINE)).split(","))
    needed = ", ".join(re.findall(r"^(?:Depends|Recommends): (.*)$", control, re.MULTILINE))
    first_choices = {each.split()[0] for each in needed.replace("@PYTHON@", "python3").split(", ")}
    assert first_choices - installed == set()
