"""Real builds of workspaces, and with the manifest's command in each language."""

import pytest

from tests.push import language_apps, workspaces
from tests.push.database import BIND
from tests.push.image_parts import INDEX_URL
from tests.push.packages import add_npm
from tests.push.test_node import INSTALL
from tests.push.workspaces import manifest

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1200)]

GO_SERVER = """package main

import ("embed"; "net/http"; "os")

//go:embed frontend/dist
var files embed.FS

func main() { http.ListenAndServe(":"+os.Getenv("PORT"), http.FileServer(http.FS(files))) }
"""
FRONT_END = {
    "frontend/package.json": (
        '{"scripts": {"build": "tsc --noCheck --outDir dist main.ts"},'
        ' "devDependencies": {"typescript": "5"}}'
    ),
    "frontend/main.ts": "const answer: number = 42;\n",
    "frontend/.gitignore": "node_modules\n",
}


def push_member(cluster, app, *flags):
    done = cluster.run("push", str(cluster.sources / app / "apps/web"), *flags)
    return done.err


def inside(cluster, app, script):
    return cluster.run("exec", app, "--", "sh", "-c", script).out.strip()


@pytest.mark.parametrize("manager", INSTALL)
def test_a_member_builds_with_its_private_package_and_retains_its_volume(cluster, manager):
    app = f"mono-{manager}"
    if manager == "bun":
        add_npm("bun@1")
    cluster.write(app, workspaces.node_files(manager, app))
    cluster.develop(app, "node:24", INSTALL[manager])
    push_member(cluster, app, "-v", f"{app}:/app/data")
    inside(cluster, app, "touch data/saved")
    found = inside(cluster, app, "find /workspace -type d -name typescript -o -name express")
    assert "typescript" not in found
    assert "express" not in found or manager not in ("npm", "pnpm")
    cluster.write(app, {"packages/ui/index.ts": workspaces.SHARED.replace("first", "later")})
    requests = cluster.count_index_requests()
    assert "Reusing the dependencies" in push_member(cluster, app)
    assert cluster.count_index_requests() == requests
    cluster.await_text(app, "later 60000 ")
    assert b"saved" in cluster.request(app).body


def test_a_site_in_a_workspace_serves_only_its_own_files(cluster):
    scripts = {"build:site": "mkdir out; node -p 'require(\"@acme/ui\").text' >out/index.html"}
    files = workspaces.node_files("npm", "wide", scripts=scripts)
    del files["apps/web/server.js"]
    command = "npm run build -w @acme/ui --prefix ../..; npm run build:site; cp -P link out/"
    build = {"builder": "static", "command": f"{command}; touch ../../index.html"}
    files |= {"secret.txt": "of the root", "apps/web/manifest.yml": manifest("wide", build=build)}
    (cluster.write("wide", files) / "apps/web/link").symlink_to("../../../secret.txt")
    assert "Not published, because it leaves the app: out/link" in push_member(cluster, "wide")
    cluster.await_text("wide", "first 60000")
    assert (
        inside(cluster, "wide", "ls /app/public; ls -d /workspace 2>/dev/null || :") == "index.html"
    )


def test_a_uv_member_gets_its_library_extra_package_and_command(cluster):
    directory = cluster.write("mono-uv", workspaces.uv_files("mono-uv"))
    cluster.develop("mono-uv", "python:3.13", "pip install -q 'uv<1'; uv lock")
    script = "python -c 'import acme_core, iniconfig; print(acme_core.TEXT)'; which flask || :"
    push_member(cluster, "mono-uv")
    cluster.await_text("mono-uv", "42", "/answer")
    assert inside(cluster, "mono-uv", script) == "first"
    cluster.write("mono-uv", {"libs/core/src/acme_core/__init__.py": 'TEXT = "later"'})
    assert "Reusing dependencies" in push_member(cluster, "mono-uv")
    assert inside(cluster, "mono-uv", script) == "later"

    project = directory / "apps/web/pyproject.toml"
    project.write_text(project.read_text().replace('version = "1"', 'version = "2"'))
    failed = cluster.dev.run("push", str(project.parent), timeout_s=600)
    assert (failed.status, "UV_FROZEN=1" in failed.err) == (1, True)
    push_member(cluster, "mono-uv", "--build-env", "UV_FROZEN=1")


def test_a_go_app_embeds_its_front_end_and_a_command_can_replace_the_compiler(cluster):
    cluster.add_images("golang:1.26", "debian:stable-slim", "node:24-slim")
    cluster.write(
        "nested", {"go.mod": "module nested\ngo 1.25\n", "main.go": GO_SERVER, **FRONT_END}
    )
    cluster.develop("nested", "node:24", f"cd frontend; {INSTALL['yarn']}")
    registry = f"NPM_CONFIG_REGISTRY={INDEX_URL}/npm/"
    note = cluster.run("push", str(cluster.sources / "nested"), "--dry-run").out
    command = note.partition("`build.command: ")[2].partition("`")[0]
    cluster.write("nested", {"manifest.yml": manifest("nested", build={"command": command})})
    assert "Compiling bin/nested" in cluster.push("nested", "--build-env", registry)
    cluster.await_text("nested", "answer = 42", "/frontend/dist/main.js")
    assert inside(cluster, "nested", "find . -name node_modules; command -v node || :") == ""

    build = {"command": f"({command}); go build -o server ."}
    cluster.write("nested", {"manifest.yml": manifest("nested", command="./server", build=build)})
    assert "Compiling" not in cluster.push("nested")
    cluster.write("nested", {"manifest.yml": manifest("nested", build={"command": "exit 3"})})
    failed = cluster.try_push("nested")
    assert (failed.status, "build.command failed with status 3" in failed.err) == (1, True)


def test_a_command_uses_the_toolchains_of_the_buildpacks(cluster):
    cluster.add_images("golang:1.26", "maven:3-eclipse-temurin-21")
    cluster.add_images("python:3.13-slim-bookworm", "rust:1-slim")
    versions = "go version; python3 -m pip --version; cargo --version; mvn --version"
    build = {"command": f"mkdir public; ({versions}) >public/index.html"}
    buildpacks = ["go", "python", "rust", "java", "staticfile"]
    cluster.write(
        "tools",
        {"notes.md": "", "manifest.yml": manifest("tools", buildpacks=buildpacks, build=build)},
    )
    cluster.push("tools")
    page = cluster.request("tools").body.decode()
    assert all(each in page for each in ("go1.26", "python 3.13", "cargo 1.", "Java version: 21"))
    assert inside(cluster, "tools", "command -v go python3 cargo mvn || :") == ""


def test_the_build_of_a_node_app_runs_python(cluster):
    cluster.add_images("python:3.13-slim-bookworm")
    keys = {"buildpacks": ["python", "nodejs"], "build": {"command": "python3 -c 'print(6 * 7)'"}}
    files = {"package.json": "{}", "server.js": "", "manifest.yml": manifest("both", **keys)}
    cluster.write("both", files)
    assert "\n42\n" in cluster.push("both", "-n", "0")


@pytest.mark.parametrize(
    ("create", "command"),
    [
        (language_apps.axum, "cargo build --release --workspace"),
        (language_apps.spring, "./mvnw -q -DskipTests package"),
    ],
)
@pytest.mark.usefixtures("database")
def test_a_command_can_run_the_compiler_itself(cluster, create, command):
    app = create(cluster)
    cluster.write(
        app.name, {"manifest.yml": manifest(app.name, build={"command": f"chmod +x *; {command}"})}
    )
    for version in (1, 2):
        assert "The command has built" in cluster.push(app.name, *BIND, "--build-db")
        cluster.await_text(app.name, f"version-{version}")
        if version == 1:
            app.set_version(2)


@pytest.mark.parametrize(
    ("image", "files"),
    [
        ("php:8.2-apache", {"index.php": "<?php readfile('built');", ".php-version": "8.2"}),
        ("ruby:3.1", {"Procfile": "web: sleep 999", "app.rb": "", ".ruby-version": "3.1"}),
    ],
)
def test_the_command_runs_for_php_and_ruby(cluster, image, files):
    cluster.add_images(image)
    app = image.partition(":")[0]
    keys = {"health-check-type": "process", "no-route": True}
    build = {"command": f"{app} --version >built"}
    cluster.write(app, files | {"manifest.yml": manifest(app, build=build, **keys)})
    cluster.push(app)
    assert inside(cluster, app, "cat built").lower().startswith(app)
