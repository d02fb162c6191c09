"""The Node.js builder's choice of version, package manager and start command."""

import pytest

from diegod.contracts.builder import BuildError
from tests.unit.builders.plans import Files, package_json, plan_build


@pytest.mark.parametrize(
    ("engines", "nvmrc", "tag"),
    [
        ("", "", "24"),
        (">= 18", "", "24"),
        ("22.x", "", "22"),
        ("20.x || 22.x", "", "22"),
        ("^20.19.0 || >=22.12.0", "", "24"),
        ("~22.11.0", "", "22.11"),
        ("v22.11.0", "", "22.11.0"),
        (">=18 <22", "", "20"),
        ("18 - 20.3", "", "20.3"),
        (">=25", "", "25"),
        (">=18", "lts/jod # comment", "22"),
        ("*", "v20.11.1\n", "20.11.1"),
        ("22", "18", "22"),
    ],
)
def test_version(engines: str, nvmrc: str, tag: str) -> None:
    plan = plan_build({**package_json(engines={"node": engines}), ".nvmrc": nvmrc})
    assert plan.build_image.version == tag


@pytest.mark.parametrize(
    ("files", "start"),
    [
        ({}, "npm start"),
        ({"yarn.lock": ""}, "yarn start"),
        ({"pnpm-lock.yaml": ""}, "pnpm start"),
        (package_json(scripts={"start": "x"}, packageManager="pnpm@9.1.0+sha1.ab"), "pnpm start"),
        (package_json(scripts={"start": "nest start", "start:prod": "x"}), "npm run start:prod"),
        (package_json(dependencies={"nuxt": "4"}), "node .output/server/index.mjs"),
        ({**package_json(main="./my app"), "my app.js": ""}, "node 'my app.js'"),
        (package_json(main="dist/main.js", scripts={"build": "tsc"}), "node dist/main.js"),
        (package_json(main="missing.js"), None),
    ],
)
def test_start_command(files: Files, start: str | None) -> None:
    plan = plan_build({**package_json(scripts={"start": "node ."}), **files})
    assert plan.processes.get("web") == start


@pytest.mark.parametrize(
    ("files", "place"),
    [
        ({"package.json": '{\n"a" 1}'}, "package.json:2:5"),
        (package_json(scripts=["start"]), "package.json"),
        (package_json(engines={"node": ">22 <20"}), "package.json: engines.node"),
        (package_json(packageManager="bun@1.2.0"), "package.json: packageManager"),
        ({".nvmrc": "newest"}, ".nvmrc"),
        ({"package-lock.json": "", "yarn.lock": ""}, "package-lock.json and yarn.lock"),
    ],
)
def test_an_error_names_its_file(files: Files, place: str) -> None:
    with pytest.raises(BuildError, match=f"^{place}"):
        plan_build({**package_json(), **files})


def test_a_dev_dependency_that_a_process_runs_is_retained() -> None:
    files = package_json(
        scripts={"start": "node .", "migrate": "knex up"}, devDependencies={"knex": "3"}
    )
    assert "\nretain_dev=''" in plan_build(files).script
    assert "\nretain_dev=1" in plan_build({**files, "Procfile": "release: npm run migrate"}).script
