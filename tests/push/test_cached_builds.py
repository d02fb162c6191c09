"""A cached build equals a clean one, after a change of each kind of local dependency."""

import json

import pytest

from tests.push import language_apps, workspaces
from tests.push.comparing import Comparison, archive
from tests.push.generated_apps import replace_text
from tests.push.image_parts import INDEX_URL
from tests.push.language_packages import add_gems, locked_source
from tests.push.packages import add_npm, add_pypi

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1800)]

WEB = {"Procfile": "web: sleep 999"}
MANAGERS = {
    "npm": {},
    "pnpm": {"packageManager": "pnpm@10"},
    "yarn": {"packageManager": "yarn@1.22.22"},
    "berry": {"packageManager": "yarn@4"},
    "bun": {"packageManager": "bun@1"},
}
#: Each run adds a line, so a result that includes an earlier run differs.
HOOK = """require("fs").appendFileSync(require.resolve("ms"), ';console.log("script first")');"""
PATCH = """diff --git a/patched.js b/patched.js
new file mode 100644
--- /dev/null
+++ b/patched.js
@@ -0,0 +1 @@
+console.log("patch first")
"""


def node_package(kind, top="", name="", **fields):
    top = top or f"libs/{kind}"
    return {
        f"{top}/package.json": json.dumps({"name": name or kind, "version": "1.0.0", **fields}),
        f"{top}/index.js": f'#!/usr/bin/env node\nconsole.log("{kind} first")',
    }


@pytest.mark.parametrize("manager", MANAGERS)
def test_node_packages(cluster, manager):
    add_npm("bun@1")
    kinds = {
        "script": {"hook.js": HOOK},
        "member": node_package("member", bin="index.js"),
        "directory": node_package("directory"),
        "archive": {"libs/archive.tgz": node_package("archive", "package")},
        "override": {"libs/override.tgz": node_package("override", "package")},
    }
    needed = {
        "ms": "2.1.3",
        "member": "*" if manager in ("npm", "yarn") else "workspace:*",
        "directory": "file:libs/directory",
        "archive": "file:libs/archive.tgz",
        "parent": "file:libs/parent.tgz",
    }
    replaced = {"override": f"file:{'/app/' * (manager == 'npm')}libs/override.tgz"}
    fields = {"overrides" if manager == "npm" else "resolutions": replaced, **MANAGERS[manager]}
    probe = "require('ms'); require('directory'); require('archive'); require('parent');"
    if manager in ("pnpm", "yarn", "berry"):
        kinds["link"], needed["link"] = node_package("link"), "link:libs/link"
        probe += "require('link');"
    if manager in ("pnpm", "berry", "bun"):
        kinds["patch"] = {"ms.diff": PATCH}
        patches = {"patchedDependencies": {"ms@2.1.3": "ms.diff"}}
        fields |= {"pnpm": {"pnpm": patches}, "bun": patches}.get(manager, {})
        needed["ms"] = "patch:ms@npm%3A2.1.3#./ms.diff" if manager == "berry" else needed["ms"]
        probe += "require('ms/patched');"
    if manager == "pnpm":
        kinds["injected"], needed["injected"] = node_package("injected"), "workspace:*"
        fields["dependenciesMeta"] = {"injected": {"injected": True}}
        probe += "require('injected');"
    scripts = {"postinstall": "node hook.js"}
    fields |= {"private": True, "workspaces": ["libs/member"], "scripts": scripts}
    app = Comparison(cluster, f"same-{manager}", f'member; node -e "{probe}"')
    app.write({**WEB, "package.json": json.dumps({"dependencies": needed, **fields})})
    parent = node_package("parent", "package", dependencies={"override": "1"})
    app.write(archive("libs/parent.tgz", parent | {"package/index.js": "require('override')"}))
    if manager == "pnpm":
        settings = "packages: [libs/member, libs/injected]\ndedupeInjectedDeps: false\n"
        app.write({"pnpm-workspace.yaml": settings})
    app.check(kinds, "--builder", "node", reusing="script")


def test_a_member_of_a_pnpm_workspace_that_injects_all_members(cluster):
    app = Comparison(cluster, "same-injected", "node -r injected index.js", "apps/web")
    settings = (
        "packages: [apps/*, libs/*]\ninjectWorkspacePackages: true\ndedupeInjectedDeps: false"
    )
    app.write({"package.json": "{}", "pnpm-workspace.yaml": settings})
    web = node_package("own", "apps/web", dependencies={"injected": "workspace:*"})
    app.check({"own": web, "injected": node_package("injected")}, reusing="own")


def test_a_dependency_whose_install_script_reads_or_writes_the_project(cluster):
    def check(kind, source, target):
        script = {"postinstall": f"cp $INIT_CWD/{source} $INIT_CWD/{target}"}
        app = Comparison(cluster, f"same-{kind}", f"cat {target}")
        app.write(archive("tool.tgz", node_package("tool", "package", scripts=script)))
        app.write({**WEB, "package.json": '{"dependencies": {"tool": "file:tool.tgz"}}'})
        app.check({kind: {source: f"{kind} first\n"}}, "--builder", "node")

    check("schema", "schema.prisma", "node_modules/client")
    check("generated", "template", "generated")


def test_an_archive_that_differs_from_the_lock_file_is_rejected_also_with_a_cache(cluster):
    app = Comparison(cluster, "same-lock", "")
    package = node_package("archive", "package")
    app.write({"package.json": '{"dependencies": {"archive": "file:a.tgz"}}', "server.js": ""})
    app.write(archive("a.tgz", package))
    cluster.develop(app.app, "node:24", "npm install --package-lock-only --no-audit")
    app.push().succeeded()
    app.write(archive("a.tgz", package | {"package/index.js": ""}))
    assert app.push().status == app.push("--no-cache").status == 1


@pytest.mark.parametrize("manager", ["npm", "bun"])
def test_a_site_whose_scripts_change_its_packages(cluster, manager):
    add_npm("bun@1")
    build = "mkdir dist && node -e \"require('ms'); require('directory')\" >dist/index.html"
    fields = {
        "scripts": {"postinstall": "node hook.js", "build": build},
        "dependencies": {"ms": "2.1.3", "directory": "file:libs/directory"},
    }
    app = Comparison(cluster, f"same-site-{manager}", "cat public/index.html")
    app.write({"Staticfile": "", "package.json": json.dumps(fields | MANAGERS[manager])})
    kinds = {"script": {"hook.js": HOOK}, "directory": node_package("directory")}
    app.check(kinds, reusing="script")


def python_package(kind, top="", requirement="uv_build<1", backend="uv_build", settings=""):
    project = f'[project]\nname = "{kind}"\nversion = "1"\n'
    build = f'[build-system]\nrequires = ["{requirement}"]\nbuild-backend = "{backend}"\n'
    top = top or f"libs/{kind}"
    return {
        f"{top}/pyproject.toml": project + build + settings,
        f"{top}/src/{kind}/__init__.py": f'print("{kind} first")',
    }


def wheel(kind, directory="libs"):
    information = {
        "METADATA": f"Metadata-Version: 2.1\nName: {kind}\nVersion: 1\n",
        "WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
        "RECORD": f"{kind}.py,,\n",
    }
    files = {f"{kind}-1.dist-info/{name}": text for name, text in information.items()}
    return {
        f"{directory}/{kind}-1-py3-none-any.whl": files | {f"{kind}.py": f'print("{kind} first")'}
    }


_SOURCES = """
linked = {path = "libs/linked", %s = true}
copied = {path = "libs/copied"}
built = {%s = "libs/built-1-py3-none-any.whl"}
packed = {%s = "libs/packed-1.tar.gz"}
"""
PYTHON_PROJECTS = {
    "pip": {
        "requirements.txt": "-e libs/linked\n./libs/copied\nlibs/built-1-py3-none-any.whl\n"
        "libs/packed-1.tar.gz\nvendored"
    },
    "uv": {
        "pyproject.toml": '[project]\nname = "app"\nversion = "1"\nrequires-python = ">=3.13"\n'
        'dependencies = ["linked", "copied", "built", "packed"]\n[tool.uv.sources]'
        + _SOURCES % ("editable", "path", "path")
        + "[tool.uv.workspace]\n"
    },
    "poetry": {
        "pyproject.toml": "[tool.poetry]\npackage-mode = false\n"
        f'source = [{{name = "local", url = "{INDEX_URL}/pypi"}}]\n'
        '[tool.poetry.dependencies]\npython = "^3.13"' + _SOURCES % ("develop", "path", "path")
    },
    "pipenv": {
        "Pipfile": f'[[source]]\nname = "local"\nurl = "{INDEX_URL}/pypi"\nverify_ssl = false\n'
        "[packages]" + (_SOURCES % ("editable", "file", "file")).replace('"libs', '"./libs')
    },
}


@pytest.mark.parametrize("tool", PYTHON_PROJECTS)
def test_python_packages(cluster, tool):
    add_pypi("pipenv", "pip")
    kinds = {
        "own": {"own.py": 'print("own first")'},
        "linked": python_package("linked"),
        "copied": python_package("copied"),
        "built": wheel("built"),
        "packed": {"libs/packed-1.tar.gz": python_package("packed", "packed-1")},
    }
    if tool == "pip":
        kinds["vendored"] = wheel("vendored", "vendor")
    app = Comparison(cluster, f"same-{tool}", f"python -c 'import {', '.join(kinds)}'")
    app.write(WEB | PYTHON_PROJECTS[tool])
    # Without a lock file, each file of a uv workspace is an input.
    app.check(kinds, "--builder", "python", reusing="" if tool == "uv" else "own")


def test_a_python_package_that_includes_a_file_of_another_directory(cluster):
    include = '[tool.hatch.build.targets.wheel.force-include]\n"../outside.txt" = "outside.py"'
    app = Comparison(cluster, "same-outside", "python -c 'import outside'")
    package = python_package("own", "", "hatchling", "hatchling.build", include)
    app.write({**WEB, "requirements.txt": "./libs/own", **package})
    app.check({"outside": {"libs/outside.txt": 'print("outside first")'}})


@pytest.mark.parametrize("editable", ["0", "1"])
def test_a_member_of_a_uv_workspace(cluster, editable):
    name = f"same-member-{editable}"
    app = Comparison(cluster, name, "python -c 'import own, acme_core'", "apps/web")
    app.write({k: v for k, v in workspaces.uv_files(name).items() if "manifest" not in k})
    cluster.develop(name, "python:3.13", "pip install -q 'uv<1'; uv lock")
    kinds = {
        "own": {"apps/web/own.py": 'print("own first")', "apps/web/Procfile": WEB["Procfile"]},
        "member": {"libs/core/src/acme_core/__init__.py": 'print("member first")'},
    }
    app.check(kinds, "--build-env", f"UV_NO_EDITABLE={1 - int(editable)}", reusing="own")


def test_gems(cluster):
    def gem(name):
        files = 's.files = Dir["lib/*"]; s.bindir = "exe"; s.executables = Dir.children("exe")'
        spec = (
            f'Gem::Specification.new("{name}", "1") {{ |s| s.summary = s.author = "a"; {files} }}'
        )
        return {f"{name}/{name}.gemspec": spec, f"{name}/exe/{name}": ""}

    def pack(word):
        app.write({"packed/lib/packed.rb": f'puts "packed {word}"'})
        cluster.develop(app.app, "ruby:3.1", "cd packed; gem build -o ../vendor/cache/packed-1.gem")

    cluster.add_images("ruby:3.1")
    add_gems()
    app = Comparison(
        cluster, "same-gems", 'bundle exec ruby -e \'require "path"; require "packed"\''
    )
    gemfile = f'source "{INDEX_URL}/gems"\ngem "path", path: "path"\ngem "packed"\n'
    app.write({**WEB, ".ruby-version": "3.1", "Gemfile": gemfile, "vendor/cache/.keep": ""})
    app.write(gem("path") | gem("packed"))
    pack("first")
    app.check({"path": {"path/lib/path.rb": 'puts "path first"'}}, reusing="path")
    app.write({"path/exe/added": "puts 'command later'"})
    app.push().succeeded()
    assert cluster.run("app", "run", app.app, "--", "bundle exec added").out == "command later\n"
    pack("later")
    app.push().succeeded()
    assert "packed later" in app.describe()


def test_a_rails_asset_that_retains_its_size(cluster):
    name = language_apps.rails(cluster).name
    app = Comparison(cluster, name, "cat public/assets/application-*.css")
    app.push().succeeded()
    replace_text(cluster.sources / name / "app/assets/stylesheets/application.css", ": 0", ": 9")
    app.push().succeeded()
    assert any("margin: 9" in line for line in app.describe())


def test_composer_packages(cluster):
    def package(kind, top):
        fields = {"name": f"local/{kind}", "version": "1.0.0", "autoload": {"files": ["a.php"]}}
        return {
            f"{top}composer.json": json.dumps(fields),
            f"{top}a.php": f'<?php echo "{kind} first\\n";',
        }

    cluster.add_images("php:8.2-apache", "composer:2")
    described = json.loads(package("archive", "")["composer.json"])
    repositories = [
        {"type": "path", "url": "libs/linked"},
        {"type": "path", "url": "libs/copied", "options": {"symlink": False}},
        {"type": "package", "package": described | {"dist": {"type": "zip", "url": "a.zip"}}},
        {"packagist.org": False},
    ]
    kinds = {
        "linked": package("linked", "libs/linked/"),
        "copied": package("copied", "libs/copied/"),
        "archive": {"a.zip": package("archive", "")},
    }
    fields = {"repositories": repositories, "require": {f"local/{each}": "*" for each in kinds}}
    fields["config"] = {"autoloader-suffix": "Same"}  # the default is random
    app = Comparison(cluster, "same-composer", "php vendor/autoload.php")
    app.write({"index.php": "", ".php-version": "8.2", "composer.json": json.dumps(fields)})
    app.check(kinds)


def test_go_modules(cluster):
    def module(kind):
        code = f'package {kind}\nfunc init() {{ println("{kind} first") }}\n'
        return {f"{kind}/go.mod": f"module local/{kind}\ngo 1.25\n", f"{kind}/a.go": code}

    cluster.add_images("golang:1.26", "debian:stable-slim")
    app = Comparison(cluster, "same-go", "bin/server")
    replaced = "require local/replaced v0.0.0\nreplace local/replaced => ./replaced\n"
    app.write(
        {
            "go.work": "go 1.25\nuse .\nuse ./member\n",
            "go.mod": f"module server\ngo 1.25\n{replaced}",
            "main.go": 'package main\nimport (_ "local/member"; _ "local/replaced")\n'
            "func main() {}",
        }
    )
    app.check({"member": module("member"), "replaced": module("replaced")})


def test_crates(cluster):
    def crate(kind, top):
        return {
            f"{top}/Cargo.toml": f'[package]\nname = "{kind}"\nversion = "1.0.0"\nedition = "2021"',
            f"{top}/src/lib.rs": f'pub const TEXT: &str = "{kind} first";',
        }

    cluster.add_images("rust:1", "debian:stable-slim")
    checksums = {"vendor/vendored/.cargo-checksum.json": '{"files": {}, "$comment": "first"}'}
    kinds = {
        "member": crate("member", "member"),
        "patched": crate("patched", "vendor/.own/patched"),
        "vendored": crate("vendored", "vendor/vendored") | checksums,
    }
    needed = 'member = {path = "member"}\npatched = "1"\nvendored = "1"\n'
    patch = '[patch.crates-io]\npatched = {path = "vendor/.own/patched"}\n'
    prints = "".join(f'println!("{{}}", {kind}::TEXT);' for kind in kinds)
    app = Comparison(cluster, "same-cargo", "target/release/server")
    app.write(
        {
            "Cargo.toml": '[package]\nname = "server"\nversion = "1.0.0"\nedition = "2021"\n'
            f'[workspace]\nmembers = ["member"]\n[dependencies]\n{needed}{patch}',
            ".cargo/config.toml": 'source.crates-io.replace-with = "own"\n'
            'source.own.directory = "vendor"',
            "src/main.rs": f"fn main() {{ {prints} }}",
        }
    )
    app.check(kinds)


def test_maven_modules_and_a_repository_in_the_source(cluster):
    def pom(name, rest):
        names = f"<groupId>local</groupId><artifactId>{name}</artifactId><version>1</version>"
        return f"<project><modelVersion>4.0.0</modelVersion>{names}{rest}</project>"

    cluster.add_images("maven:3-eclipse-temurin-21", "eclipse-temurin:21-jre")
    spring = (locked_source("spring") / "pom.xml").read_text()
    parent = spring[spring.index("<parent>") : spring.index("<groupId>example")]
    parent = parent.replace("</parent>", "<relativePath/></parent>")
    needed = "".join(
        f"<dependency><groupId>local</groupId><artifactId>{name}</artifactId>"
        "<version>1</version></dependency>"
        for name in ("member", "archive")
    )
    repository = "<repository><id>own</id><url>file:/app/repository</url></repository>"
    rest = f"<repositories>{repository}</repositories><dependencies>{needed}</dependencies>"
    mirror = f"<id>index</id><mirrorOf>central</mirrorOf><url>{INDEX_URL}/maven</url>"
    modules = "<modules><module>member</module><module>web</module></modules>"
    app = Comparison(cluster, "same-maven", "java -jar web/target/web-1.jar")
    app.write(
        {
            "settings.xml": f"<settings><mirrors><mirror>{mirror}</mirror></mirrors></settings>",
            "pom.xml": pom("top", f"<packaging>pom</packaging>{modules}"),
            "member/pom.xml": pom("member", parent),
            "web/pom.xml": pom("web", parent + rest + spring[spring.index("<build>") : -11]),
            "web/src/main/java/Web.java": "public class Web { public static void main(String[] a) "
            'throws Exception { for (var name : new String[] {"/member.txt", "/archive.txt"}) '
            "Web.class.getResourceAsStream(name).transferTo(System.out); } }",
            "repository/local/archive/1/archive-1.pom": pom("archive", ""),
        }
    )
    kinds = {
        "member": {"member/src/main/resources/member.txt": "member first\n"},
        "archive": {"repository/local/archive/1/archive-1.jar": {"archive.txt": "archive first\n"}},
    }
    app.check(kinds)
