"""Variables whose names have a dot or a hyphen reach real builds and processes."""

import json

import pytest

from tests.push.workspaces import manifest

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1200)]

SHOW = 'import os; print(os.getenv("spring.profiles.active"), os.getenv("api-key"))'
#: pnpm starts this program through a generated sh script.
SERVER = """#!/usr/bin/env node
const text = () => require("fs").readFileSync("built") + " " + process.env["a.b"];
require("http").createServer((_, res) => res.end(text())).listen(process.env.PORT);
"""


def test_the_build_and_all_commands_get_the_variables_and_secrets(cluster):
    cluster.run("secret", "set", "dotted", "key=-", given=b"from-the-secret")
    web = "python show.py >index.html && uv run python show.py >>index.html"
    files = {
        "show.py": SHOW,
        "requirements.txt": "",
        "Procfile": f"web: {web} && python -m http.server $PORT\nrelease: python show.py",
        "manifest.yml": manifest("dotted", build={"command": "python show.py"}),
    }
    cluster.write("dotted", files)
    secret = "dotted/key=api-key"
    flags = ("-e", "spring.profiles.active=prod", "--secret", secret, "--build-secret", secret)
    try:
        output = cluster.push("dotted", *flags)
        assert "prod ***" in output
        assert "prod from-the-secret" in output
        assert cluster.request("dotted").body == b"prod from-the-secret\n" * 2
        done = cluster.run("app", "run", "dotted", "-e", "api-key=own", "--", "python", "show.py")
        assert done.out == "prod own\n"
    finally:
        cluster.dev.run("app", "rm", "--yes", "dotted")
        cluster.dev.run("secret", "rm", "dotted")


def test_the_scripts_of_a_package_manager_pass_on_a_variable(cluster):
    scripts = {"build": "printenv c.d >built", "start": "serve"}
    files = {
        "package.json": json.dumps({"scripts": scripts, "dependencies": {"serve": "file:serve"}}),
        "pnpm-workspace.yaml": "",
        "serve/package.json": '{"name": "serve", "version": "1.0.0", "bin": "index.js"}',
        "serve/index.js": SERVER,
    }
    cluster.write("scripts", files)
    cluster.push("scripts", "--build-env", "c.d=built")
    cluster.run("app", "env", "scripts", "a.b=later")
    cluster.await_text("scripts", "built\n later")


def test_a_php_page_gets_a_variable(cluster):
    cluster.add_images("php:8.2-apache")
    cluster.write("page", {"index.php": "<?php echo getenv('a.b');", ".php-version": "8.2"})
    cluster.push("page", "-e", "a.b=given")
    assert cluster.request("page").body == b"given"
