"""Detection of the builder, and the Aptfile and Staticfile."""

from collections.abc import Iterator
from dataclasses import replace

import pytest

from diegod.builders import builtin
from diegod.builders.app_source import AppSource
from diegod.builders.detection import weigh_evidence
from diegod.builders.selection import choose_builder
from diegod.contracts.builder import BaseImage, BuildError, BuildPlan, Detection, Source
from diegod.plugins import BuilderPlugin, hookimpl, load_plugins
from diegod.plugins.registry import PluginSource, judged, registry
from diegod.specs.compose.files.discovery import FILE_NAMES
from diegod.testing.memory_source import MemorySource
from tests.unit.builders.plans import (
    FLASK,
    Files,
    chosen_builder,
    notes_of,
    package_json,
    plan_build,
)

VITE = package_json(scripts={"build": "vite build"}, devDependencies={"vite": "7"})
EXPRESS = package_json(scripts={"start": "node bin/www"}, dependencies={"express": "5"})
NEXT = package_json(scripts={"build": "next build", "start": "next start"})
PAGE = {"index.html": ""}


@pytest.mark.parametrize(
    ("files", "builder"),
    [
        ({"requirements.txt": ""}, "python"),
        ({"pyproject.toml": "[project]"}, "python"),
        ({"main.py": "", **PAGE}, "python"),
        ({"app.py": FLASK, **VITE}, "python"),
        ({"requirements.txt": "", "Procfile": "web: python x.py", **EXPRESS}, "python"),
        ({"requirements.txt": "mkdocs", **EXPRESS}, "node"),
        ({"app.py": FLASK, "Procfile": "web: npm start", **EXPRESS}, "node"),
        ({"public/index.html": "", **EXPRESS}, "node"),
        ({"server.js": "", **VITE}, "node"),
        ({"Procfile": "web: vite preview", **VITE}, "node"),
        (NEXT, "node"),
        ({"next.config.js": "module.exports = { output: 'export' }", **NEXT}, "static"),
        (VITE, "static"),
        ({"pyproject.toml": "[tool.ruff]", **PAGE}, "static"),
        ({"Staticfile": "", "app.py": FLASK}, "static"),
        ({**package_json(scripts={"start": "ng serve", "build": "ng build"}), **PAGE}, "static"),
    ],
)
def test_the_builder_is_detected_from_the_source(files: Files, builder: str) -> None:
    assert chosen_builder(files) == builder


def test_an_undetected_source_gets_the_list_of_expected_files() -> None:
    with pytest.raises(BuildError, match=r"(?s)requirements\.txt.*--builder"):
        plan_build({"README.md": ""})


@pytest.mark.parametrize("name", FILE_NAMES)
def test_a_compose_project_gets_its_command_instead_of_that_list(name: str) -> None:
    with pytest.raises(BuildError, match=r"^[^\n]*diegod compose up -d$"):
        plan_build({name: "", "compose.override.yaml": "", "api/Dockerfile": ""})
    assert chosen_builder({name: "", **EXPRESS}) == "node"


def test_a_compose_file_with_another_name_needs_a_flag() -> None:
    with pytest.raises(BuildError, match=r"compose -f docker-compose\.prod\.yml up"):
        plan_build({"docker-compose.prod.yml": ""})


def test_a_second_match_is_reported() -> None:
    assert "--builder python" in notes_of({"requirements.txt": "mkdocs", **EXPRESS})
    assert not plan_build({**VITE, "package-lock.json": ""}).notes


def test_an_unknown_builder_is_rejected() -> None:
    with pytest.raises(BuildError, match="python"):
        plan_build(PAGE, "pyton")


def test_the_aptfile_lists_packages() -> None:
    plan = plan_build({"main.py": "", "Aptfile": "# tools\r\njq g++ # two\n\nlibpq5=15.1-1\njq"})
    assert plan.system_packages == ["g++", "jq", "libpq5=15.1-1"]


@pytest.mark.parametrize(
    ("file", "line"),
    [
        *(("Aptfile", line) for line in ("-oX=y", "jq;id", "apt-", ":repo:deb x", "$(id)", "*")),
        *(("Staticfile", line) for line in ("root: ../x", "pushstate: maybe")),
    ],
)
def test_an_invalid_line_is_reported_with_its_number(file: str, line: str) -> None:
    with pytest.raises(BuildError, match=f"^{file}:2: "):
        plan_build({file: f"# first\n{line}", **PAGE})


@pytest.mark.parametrize("files", [{"Staticfile.auth": "ann:x"}, {"Staticfile": "root: missing"}])
def test_a_site_that_would_be_unprotected_or_empty_is_rejected(files: Files) -> None:
    with pytest.raises(BuildError, match="Staticfile"):
        plan_build({**files, **PAGE})


class FaultyPlugin:
    """A builder with an invalid plan, whose detection raises without a file named `priority`."""

    __name__ = "faulty"

    @hookimpl
    def diegod_builders(self) -> Iterator[BuilderPlugin]:
        yield BuilderPlugin("faulty", "1.6", FaultyPlugin, "fails")

    def detect(self, source: Source) -> Detection:
        return Detection("priority", int(source.read_text("priority")))

    def plan(self, source: Source) -> BuildPlan:
        return replace(plan_build(PAGE), output_directory="../etc", run_image=BaseImage("a", " "))


def test_the_faults_of_a_plugin_are_reported() -> None:
    plugins = load_plugins([builtin, FaultyPlugin()])
    choice = choose_builder(MemorySource(PAGE), plugins=plugins)
    assert choice.name == "static"
    assert "TypeError" in choice.plan.notes[0]
    with pytest.raises(BuildError, match=r"image name.*output_directory"):
        choose_builder(MemorySource({"priority": "50", **PAGE}), plugins=plugins)
    with pytest.raises(BuildError, match="--builder faulty or --builder static"):
        choose_builder(MemorySource({"priority": "10", **PAGE}), plugins=plugins)


def test_an_installed_plugin_replaces_only_the_newer_built_in_builders() -> None:
    source = PluginSource("own", "1", "")
    records = (BuilderPlugin(name, "1.6", FaultyPlugin, "installed") for name in ("go", "python"))
    installed = [judged(record, source, "linux") for record in records]
    plugins = registry([*load_plugins([builtin], load_entry_points=False).entries, *installed])
    assert plugins.builders["go"].description == "installed"
    assert plugins.builders["python"].description != "installed"
    assert [each.name for each in plugins.entries if each.reason] == ["python"]


def test_a_plugin_builds_a_language_that_has_no_built_in_builder() -> None:
    source = AppSource(MemorySource({"mix.exs": ""}), {"web": "mix run"}, buildpacks=["Elixir"])
    found = {"elixir": Detection("mix.exs", priority=20)}
    assert weigh_evidence(source, found, "") == ("elixir", "mix.exs")
