"""The versions, commands and errors of the Go, Java, Ruby, PHP and Rust builders."""

import json

import pytest

from diegod.builders.base_images import plan_images, tool_images
from diegod.contracts.builder import BuildError
from tests.unit.builders.plans import FLASK, notes_of, package_json, plan_build

MAIN = "package main\nfunc main() { http.ListenAndServe() }"
GO = {"go.mod": "module example.com/shop/v2\ngo 1.22", "main.go": MAIN}
GO_COMMANDS = {"go.mod": "module shop", "cmd/seed/a.go": MAIN, "cmd/shop-api/a.go": MAIN}
CARGO = {"Cargo.toml": 'package.name = "shop"', "src/main.rs": ""}
BOOT = {
    "A.java": "",
    "pom.xml": "spring-boot <!-- <release>25</release> --> <java.version>17</java.version>",
}
GRADLE = {"A.kt": "", "build.gradle.kts": "plugins {\n  application\n}"}
JAR = {"a b.jar": "", "a b.jar!/META-INF/MANIFEST.MF": "Main-Class: a.B\nBuild-Jdk-Spec: 23"}
RACK = {"Gemfile": 'gem "puma"', "config.ru": ""}
RAILS = {
    **dict.fromkeys(("Gemfile", "config.ru", "config/application.rb", "db/migrate/1.rb"), ""),
    "Gemfile.lock": "    pg (1.5)\n    puma (6.6)\n    railties (8.0)\n",
}
PHP = {"index.php": ""}
JAVA = "java $JAVA_OPTS -Dserver.port=$PORT"


def gradle_wrapper(version):
    properties = {"gradle/wrapper/gradle-wrapper.properties": f"url=gradle-{version}-bin.zip"}
    return {**GRADLE, **properties, "gradlew": "", "gradle/wrapper/gradle-wrapper.jar": ""}


def composer(path="composer.json", **fields):
    return {**PHP, path: json.dumps(fields)}


@pytest.mark.parametrize(
    ("files", "image"),
    [
        (GO, "golang:1.26"),
        ({**GO, "go.mod": "module a\ngo 1.22\ntoolchain go1.27.1"}, "golang:1.27"),
        ({**GO, "go.mod": "module a\n// +heroku goVersion go1.24"}, "golang:1.24"),
        ({**GO, ".tool-versions": "golang 1.23.4"}, "golang:1.23.4"),
        ({**GO, ".go-version": "1.20"}, "golang:1.26"),
        (CARGO, "rust:1"),
        ({**CARGO, "rust-toolchain.toml": '[toolchain]\nchannel = "1.85"'}, "rust:1.85"),
        ({**CARGO, "rust-toolchain": "nightly-2026-01-01"}, "rust:1"),
        (BOOT, "maven:3-eclipse-temurin-17"),
        ({"pom.xml": "<source>1.8</source>"}, "maven:3-eclipse-temurin-8"),
        (
            {**BOOT, "system.properties": "java.runtime.version=zulu-21"},
            "maven:3-eclipse-temurin-21",
        ),
        ({**BOOT, ".sdkmanrc": "java=23.0.1-tem"}, "maven:3-eclipse-temurin-25"),
        ({**BOOT, ".tool-versions": "java temurin-21.0.5+11"}, "maven:3-eclipse-temurin-21"),
        (GRADLE, "gradle:9-jdk21"),
        (gradle_wrapper("7.6.1"), "eclipse-temurin:17-jdk"),
        (
            {**gradle_wrapper("9.1"), "app/build.gradle": "sourceCompatibility = 1.8"},
            "eclipse-temurin:17-jdk",
        ),
        (
            {**gradle_wrapper("9.1"), "app/build.gradle": "jvmToolchain(25)"},
            "eclipse-temurin:25-jdk",
        ),
        (JAR, "eclipse-temurin:25-jre"),
        (RACK, "ruby:3.4"),
        ({**RACK, ".ruby-version": "ruby-3.3.6\r\n"}, "ruby:3.3.6"),
        ({**RACK, "Gemfile": 'ruby "~> 3.2.1"\ngem "puma"'}, "ruby:3.2"),
        ({**RACK, "Gemfile": "ruby '3.1.4'\ngem 'puma'", ".ruby-version": "3.3"}, "ruby:3.1.4"),
        ({**RACK, "Gemfile.lock": "    puma (6)\nRUBY VERSION\n   ruby 3.2.2p53"}, "ruby:3.2"),
        (PHP, "php:8.4-apache"),
        (composer(require={"php": "~8.2.0"}), "php:8.2-apache"),
        (composer(require={"php": "^7.3|^8.5"}), "php:8.5-apache"),
        (
            composer("composer.lock", packages=[{"require": {"php": ">=8.1,<8.4"}}]),
            "php:8.3-apache",
        ),
        (composer(".bp-config/options.json", PHP_VERSION="{PHP_82_LATEST}"), "php:8.2-apache"),
    ],
)
def test_the_version_selects_the_image(files, image):
    assert plan_images(plan_build(files), {})[0] == f"docker://{image}"


def test_the_variables_of_buildpacks_select_versions_and_packages():
    assert plan_build(GO, GOVERSION="go1.24.x").summary == "Go 1.24"
    assert plan_build(
        BOOT, JBP_CONFIG_OPEN_JDK_JRE="{ jre: { version: 21.+ } }"
    ).summary.startswith("Java 21")
    assert plan_build(GO_COMMANDS, GO_INSTALL_PACKAGE_SPEC="shop/cmd/seed").processes == {
        "web": "bin/seed"
    }


@pytest.mark.parametrize(
    ("files", "web"),
    [
        (GO, "bin/shop"),
        (
            {**GO, "a_gen.go": "//go:build ignore\npackage other", "examples/a/a.go": MAIN},
            "bin/shop",
        ),
        (GO_COMMANDS, "bin/shop-api"),
        (
            {"go.work": "use (\n\t./api\n)", "api/go.mod": "module a/edge", "api/a.go": MAIN},
            "bin/edge",
        ),
        ({"a.go": MAIN, "Godeps/Godeps.json": '{"ImportPath": "a/old"}'}, "bin/old"),
        (CARGO, "target/release/shop"),
        ({**CARGO, "src/bin/seed.rs": ""}, "target/release/shop"),
        (
            {
                **CARGO,
                "Cargo.toml": 'package.name = "a"\nbin = [{name = "b", path = "src/main.rs"}]',
            },
            "target/release/b",
        ),
        (BOOT, f"{JAVA} -jar /opt/diegod/app.jar"),
        (GRADLE, "/opt/diegod/start"),
        (JAR, f"{JAVA} -jar './a b.jar'"),
        ({"META-INF/MANIFEST.MF": "Main-Class: a.Laun\n cher"}, f"{JAVA} -cp . a.Launcher"),
        ({"lib/a.jar": "", "bin/shop": "", "bin/shop.bat": ""}, "bin/shop"),
        (RACK, "bundle exec puma -b tcp://0.0.0.0:$PORT"),
        (RAILS, "bundle exec rails server -b 0.0.0.0 -p $PORT"),
        ({"Gemfile": "", "app.rb": "require 'sinatra'"}, "bundle exec ruby app.rb"),
        ({**PHP, "public/index.php": ""}, "serve-php public"),
        ({**composer(extra={"public-dir": "my site"}), "my site/a.php": ""}, "serve-php 'my site'"),
    ],
)
def test_each_language_gets_the_expected_web_command(files, web):
    assert plan_build(files).processes["web"] == web


@pytest.mark.parametrize(
    ("files", "message"),
    [
        ({"go.mod": "module a", "a.go": "package a"}, "no Go package named main"),
        (
            {"go.mod": "", "cmd/a/a.go": MAIN, "cmd/b/a.go": MAIN},
            "several executables: a, b.*Procfile",
        ),
        ({"a.go": 'package main\nimport "example.com/x"'}, "go mod init"),
        ({**GO, "Procfile": "web: go run ."}, "runs go, .* such as: bin/shop"),
        ({**GO, "Procfile": "web: ./main"}, r"runs \./main, but the build creates bin/shop"),
        ({**GO, "Procfile": "web: ./shop"}, r"runs \./shop, but the build creates bin/shop"),
        ({**CARGO, "Procfile": "web: cargo run"}, "runs cargo"),
        ({"Cargo.toml": 'package.name = "a"', "src/lib.rs": ""}, "no binary target"),
        ({"Cargo.toml": "[package"}, "Cargo.toml is not valid TOML"),
        ({**BOOT, "Procfile": "web: ./mvnw spring-boot:run"}, "runs mvnw"),
        ({"pom.xml": "<packaging>war</packaging>"}, "Tomcat"),
        ({"WEB-INF/web.xml": ""}, "Tomcat"),
        ({"a.jar": ""}, "Main-Class"),
        ({**RACK, "Gemfile": 'gem "sinatra"'}, "bundle add puma"),
        ({**RACK, ".ruby-version": "jruby-9.4"}, r"^\.ruby-version: .*Dockerfile"),
        (composer(require={"ext-oci8": "*"}), "oci8.*Dockerfile"),
        (composer(require={"php": "^9"}), "no version of PHP"),
        ({**PHP, "composer.json": "{,}"}, "composer.json:1:2"),
        ({**PHP, "Procfile": "web: heroku-php-nginx -C rules.conf"}, "passes -C"),
        ({**PHP, ".bp-config/httpd/a.conf": "Require ip 10.0.0.0/8"}, "restricts access"),
    ],
)
def test_an_app_that_could_not_run_is_rejected(files, message):
    with pytest.raises(BuildError, match=message):
        plan_build(files)


def test_rails_migrates_a_database_server_unless_a_procfile_has_the_processes():
    assert plan_build(RAILS).processes["release"] == "bundle exec rails db:migrate"
    own = {**RAILS, "Procfile": "web: puma"}
    assert plan_build(own).processes == {}
    assert "release: bundle exec rails db:migrate" in notes_of(own)
    assert "SECRET_KEY_BASE" in notes_of(RAILS)
    assert "SECRET_KEY_BASE" not in notes_of(RAILS, RAILS_MASTER_KEY="")


def test_go_scripts_are_compiled_only_if_a_command_runs_them():
    files = {**GO, "scripts/seed/a.go": MAIN}
    assert "seed" not in plan_build(files).script
    assert "seed/scripts/seed" in plan_build({**files, "Procfile": "release: bin/seed"}).script


def test_php_extensions_are_installed_with_their_libraries():
    plan = plan_build(composer(require={"ext-intl": "*", "ext-redis": "*", "ext-json": "*"}))
    assert plan.system_packages == ["libicu-dev", "libpq-dev", "unzip"]
    assert "\npecl='redis 0.0.0:" in plan.script
    assert "\nbundled='intl mysqli pcntl " in plan.script


@pytest.mark.parametrize("files", [GO, CARGO, BOOT])
def test_a_compiled_app_runs_without_its_toolchain_unless_it_has_system_packages(files):
    assert len(set(plan_images(plan_build(files), {}))) == 2
    assert len(set(plan_images(plan_build({**files, "Aptfile": "ffmpeg"}), {}))) == 1


@pytest.mark.parametrize("files", [GO, CARGO, BOOT, JAR, RACK, PHP, {"app.py": FLASK}])
def test_every_language_can_have_a_node_step(files):
    assert plan_build({**files, **package_json(scripts={"lint": "x"})}).tool_images in ((), [])
    plan = plan_build({**files, **package_json(scripts={"build": "x"}), ".nvmrc": "22"})
    assert tool_images(plan, {}) == {"node": "docker://node:22-slim"}
    assert tool_images(plan, {"node": "own/node:{version}"}) == {"node": "docker://own/node:22"}
    assert "/runtime/" not in plan.environment.get("PATH", "")
    assert (
        "/runtime/"
        in plan_build({**files, "Procfile": "web: /x\nw: node w.js"}).environment["PATH"]
    )


def test_a_php_extension_gets_the_versions_that_all_packages_allow() -> None:
    files = {
        "composer.json": '{"require": {"php": "^8.6", "ext-redis": "^5.3 | ~6.0"}}',
        "composer.lock": '{"packages": [{"require": {"ext-redis": ">=5.3.2,<6.2@stable"}}]}',
    }
    plan = plan_build(files, "php")
    assert "'redis 5.3.2:6.0.0 6.0.0:6.2.0'" in plan.script
    assert (plan.build_image.version, "libonig-dev" in plan.system_packages) == ("8.6-apache", True)
