"""Whether a push uses a Dockerfile, and the Procfile next to it."""

from pathlib import Path

import pytest

from diegod.deploy.apps.preparation import prepare_push
from diegod.deploy.apps.targets import PushTarget
from diegod.specs.apps.config import commands_of
from diegod.v1.app_pb2 import AppConfig, Release

GO = {"go.mod": "module example.com/shop\ngo 1.25", "main.go": "package main\nfunc main() {}"}
SOURCE = GO | {"backend/serve.py": "", "worker/jobs.py": "", "dist/index.js": ""}
COMPILED = "FROM golang AS build\nWORKDIR /src\nCOPY . .\nRUN make\nFROM alpine\n"
PACKAGED = "FROM alpine\nARG TARGETOS TARGETARCH\nCOPY dist/a_${TARGETOS}_$TARGETARCH/a /a\n"
NESTED = "FROM python\nWORKDIR /srv\nCOPY backend .\nRUN python serve.py check\n"
HEROKU = {"web": "python backend/serve.py", "worker": "jobs", "release": "migrate"}


@pytest.fixture(autouse=True)
def _source_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def prepare(files, current=None, manifest=None, **build):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)
    target = PushTarget("shop", Path(), manifest=manifest)
    return prepare_push(target, current, AppConfig(build=build), ())


def with_procfile(dockerfile, commands, own='\nCMD ["./shop"]', **options):
    procfile = "".join(f"{name}: {command}\n" for name, command in commands.items())
    return prepare(SOURCE | {"Dockerfile": dockerfile + own, "Procfile": procfile}, **options)


def released(push):
    source = {"commands": push.commands}
    return Release(state=Release.CURRENT, builder=push.builder, config=push.config, source=source)


@pytest.mark.parametrize(
    ("dockerfile", "web", "absent"),
    [
        (NESTED, "python backend/serve.py", "/srv/backend/serve.py"),
        (NESTED, "cd backend && python serve.py", "/srv/backend"),
        (NESTED, "gunicorn --chdir=backend serve:app", "/srv/backend"),
        ("FROM python\nCOPY . /app", "python ./backend/serve.py", "/backend/serve.py"),
        (
            "FROM a AS b\nCOPY . /app\nFROM c\nCOPY --from=b /app /app\nWORKDIR /app/backend",
            "python backend/serve.py",
            "/app/backend/backend/serve.py",
        ),
        (f"{COMPILED}COPY --from=build /src/shop /usr/bin/", "bin/web", "/bin/web"),
        (f"{COMPILED}WORKDIR /a\nCOPY --from=build /src/shop .", "bin/shop", "/a/bin/shop"),
        (f"{COMPILED}COPY --from=build /src/out /usr/bin/store", "shop -v", "shop"),
    ],
)
def test_a_procfile_for_another_layout_is_not_used(dockerfile, web, absent):
    push = with_procfile(dockerfile, HEROKU | {"web": web})
    assert commands_of(push.config) == push.commands == {"web": ""}
    (note,) = push.notes
    assert f"(web, worker, release) is not used, because its web command needs {absent}," in note


@pytest.mark.parametrize(
    ("dockerfile", "web"),
    [
        (NESTED, "python serve.py"),
        (NESTED, "celery worker"),
        (NESTED, "cd /opt && python backend/serve.py"),
        (f"{NESTED}RUN ln -s . backend", "python backend/serve.py"),
        ("FROM a\nENV TOP=/app\nWORKDIR $TOP\nCOPY . $TOP", "python backend/serve.py"),
        ("FROM a\nWORKDIR $OF_THE_BASE\nCOPY . /app", "python backend/serve.py"),
        ("FROM unknown\nCOPY . /app", "python backend/serve.py"),
        ("FROM a\nWORKDIR /app\nCOPY --from=image /x .", "python backend/serve.py"),
        ("FROM a\nWORKDIR /app\nCOPY backend .\nRUN npm run build", "node dist/index.js"),
        (f"{COMPILED}WORKDIR /a\nCOPY --from=build /src/bin bin", "bin/shop"),
        (f"{COMPILED}WORKDIR /a\nCOPY --from=build /src/shop .", "./shop serve"),
        (f"{COMPILED}COPY --from=build /src/shop /usr/bin/", "shop serve"),
        (f"{COMPILED}ENV PATH=/a:$PATH\nCOPY --from=build /src/shop /a/", "shop serve"),
        ("FROM a\nWORKDIR /a\nCOPY --from=image /shop /a", "./worker"),
        ("FROM\nCOPY\nWORKDIR", "bin/shop"),
    ],
)
def test_a_procfile_that_can_run_in_the_image_is_used(dockerfile, web):
    push = with_procfile(dockerfile, HEROKU | {"web": web})
    assert commands_of(push.config) == HEROKU | {"web": web}
    assert "does not have" not in "".join(push.notes)


def test_a_program_can_be_behind_a_link():
    Path("scripts").symlink_to("backend")
    push = with_procfile("FROM a\nWORKDIR /a\nCOPY . .", {"web": "scripts/serve.py"})
    assert push.commands == {"web": "scripts/serve.py"}


def test_only_the_first_use_of_a_procfile_is_reported():
    first = with_procfile(NESTED, {"web": "python serve.py"})
    assert "(web) is used. To run only the image's own command (./shop)" in first.notes[0]
    assert not prepare({}, released(first)).notes


def test_an_app_retains_the_decision_about_its_procfile():
    ignored = with_procfile(NESTED, HEROKU)
    assert prepare({}, released(ignored)).config.processes == ignored.config.processes
    running = AppConfig(processes=[{"type": "web", "command": HEROKU["web"]}])
    push = prepare({}, Release(state=Release.CURRENT, builder="dockerfile", config=running))
    assert commands_of(push.config) == HEROKU
    assert "is used, but its web command needs /srv/backend/serve.py" in push.notes[0]


def test_the_manifest_overrides_the_decision_and_an_image_may_have_no_command():
    manifest = AppConfig(processes=[{"type": "web", "command": HEROKU["web"]}])
    assert commands_of(with_procfile(NESTED, HEROKU, manifest=manifest).config) == HEROKU
    for own in ("", 'ENTRYPOINT ["tini", "--"]'):
        assert commands_of(with_procfile(NESTED, HEROKU, own).config) == HEROKU


@pytest.mark.parametrize(
    ("dockerfile", "path"),
    [
        (PACKAGED, "dist/a_linux_amd64/a"),
        ("FROM a\nARG TARGETPLATFORM\nCOPY $TARGETPLATFORM/a /", "linux/amd64/a"),
        ("FROM a\nARG FILE=target/*.bin\nCOPY ${FILE} /a", "target"),
        ("FROM a\nCOPY out/$OF_THE_BASE/a /a", "out"),
        ("FROM a\nARG TOP\nCOPY $TOP/a /bin/", "/a"),
        ("FROM a\nCOPY shop /usr/bin/shop", "shop"),
    ],
)
def test_the_language_replaces_a_dockerfile_that_copies_a_missing_binary(dockerfile, path):
    first = prepare(GO | {"Dockerfile": dockerfile})
    assert (first.builder, first.recipe) == ("go", None)
    assert f"copies {path}, which does not exist" in first.notes[0]
    assert prepare({}, released(first)).builder == "go"
    chosen = prepare({}, builder="dockerfile")
    existing = prepare({}, Release(state=Release.CURRENT, builder="dockerfile"))
    for push in (chosen, existing):
        assert push.builder == "dockerfile"
        assert f"COPY will fail, because {path} is missing" in push.notes[0]


@pytest.mark.parametrize(
    ("files", "is_reported"),
    [
        ({"Dockerfile": PACKAGED}, True),
        ({"Dockerfile": PACKAGED, "index.html": ""}, True),
        (GO | {"Dockerfile": "FROM a\nCOPY settings.yml /"}, True),
        (GO | {"Dockerfile": PACKAGED, "dist/a_linux_amd64/a": "", ".dockerignore": "dist"}, True),
        (GO | {"Dockerfile": PACKAGED, "dist/a_linux_arm64/a": ""}, False),
        (GO | {"Dockerfile": "FROM a\nCOPY go.mod build/*.patch /"}, False),
    ],
)
def test_other_dockerfiles_are_used(files, is_reported):
    push = prepare(files)
    assert (push.builder, "COPY will fail" in "".join(push.notes)) == ("dockerfile", is_reported)
