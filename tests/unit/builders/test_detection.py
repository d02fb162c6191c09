"""Builder detection from source files, and the cases in which a push fails instead."""

import pytest

from diegod.contracts.builder import BuildError
from tests.unit.builders.plans import FLASK, chosen_builder, notes_of, package_json, plan_build

PAGE = {"index.html": ""}
VITE = package_json(scripts={"build": "vite build"}, devDependencies={"vite": "7"})
EXPRESS = package_json(scripts={"start": "node bin/www"}, dependencies={"express": "5"})
HTTP_JS = 'require("http").createServer(handle).listen(process.env.PORT)'
GO = {"go.mod": "module shop", "main.go": "package main\nhttp.ListenAndServe()"}
RACK = {"Gemfile": 'gem "puma"', "config.ru": ""}
PYTHON = {"requirements.txt": "", "app.py": FLASK}


@pytest.mark.parametrize(
    ("files", "builder"),
    [
        ({"send.php": "", "composer.json": "{}", **PAGE}, "php"),
        ({"forms/send.php": "", **PAGE, **package_json(scripts={"lint": "x"})}, "php"),
        ({"public/index.php": "", "composer.json": "{}", **VITE}, "php"),
        ({"index.js": HTTP_JS, **package_json(main="index.js"), **PAGE}, "node"),
        ({"index.js": "history.listen(show)", **package_json(main="index.js"), **PAGE}, "static"),
        ({"Procfile": "web: bundle exec puma", **RACK, **package_json()}, "ruby"),
        (
            {"Procfile": "web: npm start\nrelease: python manage.py migrate", **PYTHON, **EXPRESS},
            "python",
        ),
        ({"Procfile": "web: A=1 sh -c 'cd a && exec gunicorn x'", **PYTHON, **EXPRESS}, "python"),
        ({"Procfile": "web: bin/shop\nworker: node w.js", **GO, **package_json()}, "go"),
        ({**package_json(scripts={"start": "python main.py"}), "main.py": ""}, "python"),
        ({"Procfile": "release: npm run migrate", **PYTHON, **package_json()}, "python"),
        ({**GO, **VITE, **PAGE}, "go"),
        ({"go.mod": "module site", "hugo.toml": "", "public/index.html": ""}, "static"),
        ({"Gemfile": 'gem "jekyll"', "_config.yml": "", **PAGE}, "static"),
        ({"requirements.txt": "mkdocs", **PAGE}, "static"),
        ({"Cargo.toml": "[package]", "src/lib.rs": "", **VITE}, "static"),
        ({"go.mod": "", "main.go": 'package main\nimport "syscall/js"', **PAGE}, "static"),
        ({"Procfile": "web: ./start.sh", "requirements.txt": "", **PAGE}, "python"),
        ({"pom.xml": "", **PAGE}, "static"),
        ({"CMakeLists.txt": "", **EXPRESS}, "node"),
        ({"api/assets/main.js": "export default search", "vendor.jar": "", **PAGE}, "static"),
        ({"Staticfile": "", "send.php": "", **PAGE}, "static"),
        (
            {
                "react-router.config.ts": "ssr: false",
                **package_json(scripts={"build": "b", "start": "s"}),
            },
            "static",
        ),
    ],
)
def test_the_source_files_select_a_builder(files, builder):
    assert chosen_builder(files) == builder


@pytest.mark.parametrize(
    ("files", "message"),
    [
        ({"server.js": HTTP_JS, **PAGE}, r"also a server \(server\.js\).*--builder static"),
        ({"backend/api/app.py": FLASK, **PAGE}, r"also a server \(backend/api/app\.py\)"),
        ({"server/index.ts": 'import express from "express"', **VITE}, "also a server"),
        ({"api/mail.js": "export default (req, res) => {}", **PAGE}, "also a server"),
        ({"Default.aspx": "", **PAGE}, "also a server"),
        ({"Procfile": "web: ./server", **PAGE}, r"also a server \(`web: \./server`\)"),
        ({"Procfile": "web: bin/boot", "Staticfile": "", **PAGE}, "has a web command"),
        ({**PYTHON, **EXPRESS}, "--builder node or --builder python"),
        ({**GO, "main.go": "package main", **PAGE}, "--builder go or --builder static"),
        ({**GO, **RACK}, "--builder go or --builder ruby"),
        (
            {"Procfile": "web: puma\nworker: python w.py", **RACK, **PYTHON},
            "need ruby .* and python",
        ),
        ({"Procfile": "web: bin/shop\nworker: python w.py", **GO}, "needs go .* and python"),
        ({"Procfile": "release: python main.py", "main.py": "", **EXPRESS}, "needs node .* python"),
        ({"Procfile": "web: bundle exec puma", **EXPRESS}, "needs ruby .* no ruby project"),
        ({"Procfile": "web: deno run main.ts", **EXPRESS}, "supports Deno.*Dockerfile"),
        ({"Api/Api.csproj": "", **VITE}, r"supports \.NET.*Api/Api\.csproj.*Dockerfile"),
        ({"mix.exs": "", **package_json(scripts={"start": "x"})}, "supports Elixir"),
        ({"deno.json": "", **PAGE}, "supports Deno"),
        ({"go.mod": "", "hugo.toml": ""}, "source of a Hugo site"),
        ({"Gemfile": "", "_config.yml": "", "index.html": "---\nlayout: home"}, "Jekyll"),
        (
            {
                "index.html": "<link data-trunk>",
                "Cargo.toml": 'package.name = "a"',
                "src/main.rs": "",
            },
            "Trunk",
        ),
    ],
)
def test_a_conflicting_or_unsupported_source_stops_the_push(files, message):
    with pytest.raises(BuildError, match=message):
        chosen_builder(files)


def test_the_builder_flag_can_publish_server_code_as_a_static_site():
    assert plan_build({"send.php": "", **PAGE}, "static").summary == "Static site"


@pytest.mark.parametrize(
    ("files", "previous", "builder"),
    [
        ({**PYTHON, **EXPRESS}, "python", "python"),
        ({**GO, **EXPRESS}, "node", "node"),
        ({**GO, **VITE}, "static", "static"),
        ({"send.php": "", **PAGE}, "static", "php"),
        ({"public/index.php": "", **VITE}, "static", "php"),
        ({"index.js": HTTP_JS, **package_json(main="index.js"), **PAGE}, "static", "node"),
        ({"Procfile": "web: gunicorn app:app", **PYTHON, **EXPRESS}, "node", "python"),
        ({"Staticfile": "", **EXPRESS}, "node", "static"),
        (VITE, "node", "static"),
        (package_json(scripts={"build": "b"}, dependencies={"vike": "0"}), "static", "static"),
        (GO, "python", "go"),
        (GO, "dockerfile", "go"),
    ],
)
def test_an_app_keeps_its_builder_while_that_is_safe_and_possible(files, previous, builder):
    assert chosen_builder(files, previous) == builder


def test_an_app_whose_source_was_published_is_not_published_again():
    with pytest.raises(BuildError, match="also a server"):
        chosen_builder({"backend/api/app.py": FLASK, **PAGE}, "static")


def test_the_buildpack_decides_between_two_servers():
    assert chosen_builder({**GO, **RACK}, buildpack="node ruby") == "ruby"
    assert chosen_builder({**GO, **RACK}, "go", buildpack="ruby") == "ruby"
    assert (
        chosen_builder({"Procfile": "release: python3 a.py", **EXPRESS}, "node", "node") == "node"
    )
    assert chosen_builder(PAGE, "static", buildpack="a custom nginx configuration") == "static"


@pytest.mark.parametrize(
    ("files", "buildpack", "message"),
    [
        ({"send.php": "", **PAGE}, "static", "also a server"),
        (RACK, "python", "is for python, but the app needs ruby"),
        ({"Procfile": "web: puma", **RACK, **PYTHON}, "python", "needs ruby"),
        (EXPRESS, ".NET", r"supports \.NET"),
    ],
)
def test_a_buildpack_that_contradicts_the_files_stops_the_push(files, buildpack, message):
    with pytest.raises(BuildError, match=message):
        chosen_builder(files, buildpack=buildpack)


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("nginx.conf", "events {} http { server { location / { deny all; } } }"),
        ("nginx/conf/includes/a.conf", "# office\nallow 10.0.0.0/8;"),
        ("nginx.conf.erb", 'auth_basic "staff";'),
        ("admin/.htaccess", "Require valid-user"),
        ("Caddyfile", ":80 {\n basic_auth {"),
        ("static.json", '{"basic_auth": true}'),
        ("_headers", "/*\n  Basic-Auth: a:b"),
    ],
)
def test_access_rules_are_never_dropped(path, text):
    with pytest.raises(BuildError, match=f"^{path}:[12]: .* restricts access"):
        plan_build({"Staticfile": "", path: text, **PAGE})


def test_other_server_settings_are_reported():
    rules = "# deny all;\nlocation ~ /\\.(?!well-known).* { deny all; }\ntry_files $uri =404;"
    assert "Not applied: nginx.conf" in notes_of({"nginx.conf": rules, **PAGE})
    with pytest.raises(BuildError, match="proxy_pass"):
        plan_build({"nginx.conf": "listen {{port}}; proxy_pass http://a;", **PAGE})
    with pytest.raises(BuildError, match="proxy_pass"):
        plan_build({"nginx.conf": "proxy_pass http://a;", "Staticfile": "", **PAGE})


@pytest.mark.parametrize(
    ("path", "text", "name"),
    [
        ("heroku.yml", "", "heroku.yml"),
        (".buildpacks", "", ".buildpacks"),
        ("bin/post_compile", "", "bin/post_compile"),
        (".ruby-version", "3.4", ".ruby-version"),
        (".tool-versions", "nodejs 22\nffmpeg 7", "ffmpeg in .tool-versions"),
        ("mise.toml", "env.A = 1", "env in mise.toml"),
        ("apt.yml", "", "apt.yml"),
    ],
)
def test_a_file_of_another_platform_is_reported(path, text, name):
    assert f"Not applied: {name}." in notes_of({path: text, **EXPRESS})


def test_applied_files_are_not_reported():
    files = {"bin/post_compile": "", "runtime.txt": "python-3.12", "app.json": '{"expo": {}}'}
    assert "Not applied" not in notes_of({**files, **PYTHON})
    assert "takes precedence" in notes_of({**files, **PYTHON, ".python-version": "3.13"})
    assert ".profile" not in notes_of({".profile": "", **PYTHON})
    assert "Not applied: .profile" in notes_of({".profile": "", **PAGE})
    assert "JBP_CONFIG_X" in notes_of(PYTHON, JBP_CONFIG_X="")
