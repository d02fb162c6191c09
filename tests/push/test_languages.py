"""Go, Java, Ruby, PHP and Rust apps are changed and rolled back without a failed request."""

import json
import re
import shutil

import pytest

from tests.cluster.waiting import until
from tests.databases.shop_dumps import rows
from tests.push import language_apps, workspaces
from tests.push.cluster import PushCluster
from tests.push.database import BIND
from tests.push.generated_apps import GeneratedApp, append_text, replace_text
from tests.push.image_parts import INDEX_URL
from tests.push.language_packages import add_pecl_extensions, locked_source
from tests.push.request_loop import no_failed_request

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1200)]


def change_and_roll_back(cluster: PushCluster, app: GeneratedApp, *paths: str) -> str:
    """Return the output of the second push, which must not use the package index."""
    assert b"version-1" in cluster.request(app.name).body
    with no_failed_request(cluster, app.name, "/", *paths):
        app.set_version(2)
        output = cluster.push_from_cache(app.name)
        cluster.await_text(app.name, "version-2")
        cluster.run("app", "rollback", app.name)
    assert b"version-1" in cluster.request(app.name).body
    return output


def logs_of(cluster: PushCluster, app: str) -> str:
    done = cluster.run("app", "logs", app)
    return done.out + done.err


def run_in(cluster: PushCluster, app: str, command: str) -> str:
    return cluster.run("app", "run", app, "--", command).out.strip()


@pytest.mark.ci
def test_a_go_app_with_gin_deploys_and_rolls_back(cluster):
    app = language_apps.gin(cluster)
    output = cluster.push("gin", "--build-env", "GOFLAGS=-tags=nomsgpack")  # it halves the time
    assert "web (detected): bin/server" in output
    assert "migrated" in output
    change_and_roll_back(cluster, app)
    found = run_in(cluster, "gin", "command -v go; ls /usr/local; cat $SSL_CERT_FILE")
    assert "go" not in found.split()
    assert "the certificates of the build image" in found


def test_vendored_go_needs_no_proxy(cluster):
    """The build also compiles the largest package of Gin within the default memory limit."""
    language_apps.gin(cluster)
    (cluster.sources / "gin/Procfile").unlink()
    server = 'package main\nimport ("net/http"; _ "embed"; _ "github.com/gin-gonic/gin")\n'
    server += "//go:embed built.js\nvar script []byte\n"
    server += 'func main() { http.ListenAndServe(":8080", http.HandlerFunc('
    server += "func(w http.ResponseWriter, _ *http.Request) { w.Write(script) })) }\n"
    cluster.write("gin", {"main.go": server, "built.js": ""})
    cluster.develop("gin", "golang:1.26", "rm -r cmd; go mod tidy; go mod vendor; rm built.js")
    cluster.add_images("node:24-slim")
    cluster.write("gin", {"package.json": '{"scripts": {"build": "node -v >built.js"}}'})
    assert "bin/shop" in cluster.push_from_cache("gin")
    assert cluster.request("gin").body.startswith(b"v24.")


def test_a_go_module_gets_the_modules_of_go_work_and_of_replace(cluster):
    cluster.add_images("golang:1.26", "debian:stable-slim")
    root = cluster.write("gowork", workspaces.go_files("gowork"))
    cluster.push("gowork/apps/web")
    assert cluster.request("gowork").body == b"first"
    (root / "go.work").unlink()
    replaced = "require example.com/text v0.0.0\nreplace example.com/text => ../../libs/text\n"
    append_text(root / "apps/web/go.mod", replaced)
    replace_text(root / "libs/text/text.go", "first", "second")
    cluster.push("gowork/apps/web")
    cluster.await_text("gowork", "second")


@pytest.mark.usefixtures("database")
def test_lib_pq_connects_with_tls_and_no_options(cluster):
    language_apps.lib_pq(cluster)
    cluster.push("pq", *BIND)
    assert cluster.request("pq").json is True


def test_a_rust_app_with_axum_deploys_and_rolls_back(cluster):
    app = language_apps.axum(cluster)
    assert "Compiling tokio" in cluster.push("axum")
    assert b"with libyaml" in cluster.request("axum").body
    compiled = re.findall(r"Compiling (\S+) v", change_and_roll_back(cluster, app))
    assert compiled == ["greeting", "shop"]
    assert run_in(cluster, "axum", "command -v cargo cc; ls target/release") == "shop"
    cluster.write("axum", {"server/manifest.yml": workspaces.manifest("axum")})
    for version in (3, 4):  # only a file outside the member changes
        app.set_version(version)
        output = cluster.push("axum/server", "--name", "axum")
        cluster.await_text("axum", f"version-{version}")
    assert re.findall(r"Compiling (\S+) v", output) == ["greeting", "shop"]
    assert run_in(cluster, "axum", "pwd -P; ls target/release") == "/workspace/server\nshop"


@pytest.mark.usefixtures("database")
def test_a_spring_boot_app_deploys_with_the_maven_wrapper_and_postgres(cluster):
    app = language_apps.spring(cluster)
    assert "Running ./mvnw" in cluster.push("spring", *BIND)
    assert cluster.request("spring", "/note").json == 1
    assert 280 <= cluster.request("spring", "/heap-mb").json <= 310
    change_and_roll_back(cluster, app, "/note")
    assert run_in(cluster, "spring", "command -v javac || command -v mvn || true") == ""
    cluster.run("app", "scale", "spring", "-m", "1g")
    assert 570 <= cluster.request("spring", "/heap-mb").json <= 620


@pytest.mark.usefixtures("database")
def test_the_manifest_can_name_a_prebuilt_jar(cluster):
    cluster.add_images("eclipse-temurin:21-jre")
    manifest = "applications:\n- {name: jar, path: target/shop.jar, buildpack: java_buildpack}\n"
    directory = cluster.write("jar", {"manifest.yml": manifest, "target/other.txt": ""})
    shutil.copy(locked_source("spring").with_suffix(".jar"), directory / "target/shop.jar")
    assert "Uploading 1 file" in cluster.push("jar", "-n", "0")
    cluster.run("db", "bind", "db", "jar")
    cluster.run("app", "scale", "jar", "web=1")
    assert cluster.request("jar", "/note").json == 1


def test_a_gradle_app_builds_with_a_wrapper_from_windows(cluster):
    app = language_apps.gradle(cluster)
    wrapper = cluster.sources / "gradle/gradlew"
    wrapper.write_bytes(wrapper.read_bytes().replace(b"\n", b"\r\n"))
    wrapper.chmod(0o644)
    assert "Running ./gradlew" in cluster.push("gradle")
    change_and_roll_back(cluster, app)


def test_a_rails_app_deploys_with_assets_and_postgres(cluster, database):
    def stylesheet() -> str:
        return re.findall(r'href="(/assets/.*?\.css)"', cluster.request("rails").body.decode())[0]

    app = language_apps.rails(cluster)
    output = cluster.push("rails", *BIND, "-e", "SECRET_KEY_BASE=key")
    assert "CreateNotes: migrated" in output
    for name in ("cache", "queue", "cable"):
        assert database.sql("db", f"\\connect app_{name}\nselect count(*) from solid_{name}") == "0"
    assert cluster.request("rails", "/note").json == 1
    first = stylesheet()
    replace_text(cluster.sources / "rails/app/assets/stylesheets/application.css", ": 0", ": 1px")
    assert "Reusing the gems" in change_and_roll_back(cluster, app, "/note", first)
    assert stylesheet() == first
    gems = run_in(cluster, "rails", "gem list --no-versions").split()
    assert "puma" in gems
    assert "sinatra" not in gems


def test_a_rails_app_deploys_with_mariadb(cluster, database):
    database.run("create", "maria", "--engine", "mariadb")
    language_apps.rails(cluster, "mysql2")
    output = cluster.push("rails", "--db", "maria", "-e", "SECRET_KEY_BASE=key")
    assert "CreateNotes: migrated" in output
    assert rows(database, "maria", "select count(*) from app_queue.solid_queue") == "0"
    assert cluster.request("rails", "/note").json == 1


def test_sinatra_runs_without_bundle_exec_and_with_a_node_worker(cluster):
    cluster.add_images("ruby:3.1", "node:24-slim")
    language_apps.add_gems()
    files = {
        "Gemfile": f'source "{INDEX_URL}/gems"\ngem "sinatra"\ngem "puma"\n',
        ".tool-versions": "ruby 3.1\n",
        "app.rb": 'require "sinatra"\nget("/") { `node -p "require(\'ms\')(\'1s\')"` }\n',
        "package.json": '{"dependencies": {"ms": "2"}, "scripts": {"work": "node worker.js"}}',
        "worker.js": 'console.log("working"); setInterval(() => {}, 1000)',
        "Procfile": "web: ruby app.rb\nworker: npm run work\n",
    }
    cluster.write("sinatra", files)
    cluster.push("sinatra")
    assert cluster.request("sinatra").body == b"1000\n"
    assert "working" in cluster.run("app", "logs", "sinatra", "--process", "worker").out


def test_a_laravel_app_deploys_with_assets_and_each_sql_engine(cluster, database):
    app = language_apps.laravel(cluster)
    assert "create_notes" in cluster.push("laravel", *BIND)
    assert cluster.request("laravel").body.strip() == b"version-1 3 production"
    assert cluster.request("laravel", "/note").json == 1
    assert b'"built"' in cluster.request("laravel", "/build/app.js").body
    for path in ("/composer.json", "/../artisan", "/vendor/autoload.php", "/config/app.php"):
        response = cluster.request("laravel", path)
        assert response.status >= 400
        assert b"<?php" not in response.body
    change_and_roll_back(cluster, app, "/note", "/build/app.js")
    database.run("create", "maria", "--engine", "mariadb")
    database.run("bind", "maria", "laravel", "--replace")
    assert cluster.request("laravel", "/note").json == 1
    assert rows(database, "maria", "select count(*) from notes") == "1"


def test_plain_php_runs_and_never_sends_its_source(cluster):
    cluster.add_images("php:8.2-apache")
    script = (
        '<?php $password = "example"; echo $_SERVER["HTTPS"] ?? "off", ini_get("memory_limit");'
    )
    hidden = ("db.inc", "send.php.bak", "send.php~", "config.ini", "vendor/a.txt", "data.sqlite")
    files = {
        **dict.fromkeys(("send.php", "lib/A.PHP", "private/a.php", *hidden), script),
        "index.html": "form",
        "Procfile": "web: serve-php .\nworker: php worker.php",
        "worker.php": "<?php pcntl_async_signals(true);"
        'pcntl_signal(SIGTERM, fn() => exit("finished the job\\n")); while (true) sleep(1);',
        ".php-version": "8.2",
        ".user.ini": "memory_limit = 77M",
        "private/.htaccess": "Require all denied",
        ".htaccess": "RewriteEngine On\nRewriteRule ^pretty$ send.php",
    }
    cluster.write("php", files)
    cluster.push("php")
    assert cluster.request("php").body == b"form"
    for path in ("/send.php", "/pretty", "/lib/A.PHP"):
        assert cluster.request("php", path).body == b"off77M"
    for path in (*hidden, "private/a.php", ".user.ini", "lib/"):
        assert cluster.request("php", f"/{path}").status == 403, path
    assert cluster.request("php", "/missing").status == 404
    cluster.write(
        "php", {"Procfile": "web: vendor/bin/heroku-php-apache2 lib/\nworker: php worker.php"}
    )
    cluster.push("php")
    assert cluster.request("php", "/A.PHP").body == b"off77M"
    assert cluster.request("php", "/send.php").status == 404
    until("Apache stops gracefully", lambda: "caught SIGWINCH" in logs_of(cluster, "php"))
    until("the worker handles TERM", lambda: "finished the job" in logs_of(cluster, "php"))


def test_php_8_6_gets_mbstring_and_the_redis_version_that_composer_allows(cluster):
    def push(versions):
        required = {"ext-redis": versions, "ext-igbinary": "^3", "ext-mbstring": "*"}
        cluster.write("pecl", {"composer.json": json.dumps({"require": required})})
        return cluster.try_push("pecl")

    cluster.add_images("php:8.6-apache", "composer:2")
    add_pecl_extensions()
    page = "<?php echo mb_strtoupper('ü'), phpversion('redis')[0];"
    cluster.write("pecl", {"index.php": page, ".php-version": "8.6", "Aptfile": "liblzf1"})
    push("^4.0 || ^5.3").succeeded()
    assert cluster.request("pecl").body.decode() == "Ü5"
    failed = push("^4.0")
    assert (failed.status, "No stable release of redis" in failed.err) == (1, True)
