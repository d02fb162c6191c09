"""Real builds with npm, pnpm, Yarn and Bun."""

import json

import pytest

from tests.push.cluster import PushCluster
from tests.push.packages import add_npm
from tests.push.request_loop import no_failed_request

pytestmark = [pytest.mark.root, pytest.mark.cluster]

SERVER = """
const described = {
  version: "first", node: process.version, minute: require("ms")("1m"),
  patched: require("ms").patched,
  modules: require("fs").readdirSync("node_modules"),
  owner: require("fs").statSync(require.resolve("ms")).uid,
};
require("http").createServer((_, res) => res.end(JSON.stringify(described))).listen(process.env.PORT);
"""  # noqa: E501
#: Like patch-package, this script replaces the file, so the package manager's store is unchanged.
PATCH = """
const fs = require("fs"), file = require.resolve("ms"), text = fs.readFileSync(file);
fs.rmSync(file);
fs.writeFileSync(file, text + "module.exports.patched = true;");
"""
#: This server uses the database during its shutdown.
PG_SERVER = """
const pool = new (require("pg").Pool)({ connectionString: process.env.DATABASE_URL });
const reply = async (_, res) => res.end((await pool.query("select session_user u")).rows[0].u);
require("http").createServer(reply).listen(process.env.PORT);
const finish = () => pool.query("create table finished as select 1").then(() => process.exit());
process.once("SIGTERM", () => setTimeout(finish, 8000));
"""
PACKAGE = {"dependencies": {"ms": "^2.1"}, "devDependencies": {"typescript": "5"}}
INSTALL = {
    "npm": "npm install --no-audit",
    "pnpm": "npx --yes pnpm@10 install --store-dir /tmp/store",
    "yarn": "YARN_REGISTRY=$NPM_CONFIG_REGISTRY npx --yes yarn@1 install",
    "berry": "npm install --global @yarnpkg/cli-dist@4;"
    "npm pkg set packageManager=yarn@$(yarn --version);"
    "YARN_NPM_REGISTRY_SERVER=$NPM_CONFIG_REGISTRY YARN_ENABLE_TELEMETRY=0 yarn install",
    "bun": "npm install --global bun@1; bun install",
}


@pytest.mark.parametrize("app", INSTALL)
def test_a_build_script_runs_with_dev_dependencies(cluster: PushCluster, app: str) -> None:
    if app == "bun":
        add_npm("bun@1")
    scripts = {"build": "tsc --noCheck --outDir dist main.ts", "start": "node dist/main.js"}
    scripts["postinstall"] = "node patch.js"
    package = json.dumps({**PACKAGE, "scripts": scripts})
    cluster.write(app, {"package.json": package, "main.ts": SERVER, ".gitignore": "node_modules"})
    cluster.write(app, {"patch.js": ""})
    cluster.develop(app, "node:24", INSTALL[app])
    cluster.write(app, {"patch.js": PATCH})
    cluster.push(app)
    first = cluster.request(app).json
    assert (first["minute"], first["node"][:4], first["owner"]) == (60_000, "v24.", 1000)
    assert "typescript" not in first["modules"]
    assert first["patched"]
    cluster.write(app, {"main.ts": SERVER.replace("first", "later")})
    cluster.push_from_cache(app)
    cluster.await_text(app, "later")
    assert cluster.request(app).json["modules"] == first["modules"]
    assert cluster.request(app).json["patched"]


def test_node_postgres_retains_a_replaced_binding_until_it_exits(cluster, database) -> None:
    add_npm("pg@8")
    cluster.write("pg", {"package.json": '{"dependencies": {"pg": "8"}}', "server.js": PG_SERVER})
    cluster.push("pg", "--db", "db")
    assert cluster.request("pg").body == b"app_pg"
    database.run("create", "new", "-m", "128")
    with no_failed_request(cluster, "pg", "/"):
        database.run("bind", "new", "pg", "--replace")
    cluster.run("app", "rm", "pg")
    assert [database.sql(name, "table finished") for name in ("db", "new")] == ["1", "1"]


def test_bun_runs_a_script_whose_dependencies_npm_installs(cluster: PushCluster) -> None:
    add_npm("bun@1")
    scripts = {"heroku-prebuild": "echo before >log", "heroku-cleanup": "ls node_modules >>log"}
    package = json.dumps({**PACKAGE, "scripts": {**scripts, "start": "bun index.ts"}})
    server = 'Bun.serve({ fetch: () => new Response(Bun.file("log")) });'
    cluster.write("runtime", {"package.json": package, "index.ts": server})
    cluster.push("runtime")
    assert cluster.request("runtime").body.split() == [b"before", b"ms"]


def test_a_lock_file_that_bun_cannot_read_is_reported(cluster: PushCluster) -> None:
    add_npm("bun@1")
    files = {"package.json": json.dumps(PACKAGE), "index.ts": SERVER, "bun.lock": "<<<<<<< HEAD"}
    cluster.write("damaged", files)
    assert "Bun cannot read bun.lock" in cluster.push("damaged")
    assert cluster.request("damaged").json["minute"] == 60_000


def test_engines_selects_the_version_and_changes_are_installed(cluster: PushCluster) -> None:
    package = {**PACKAGE, "engines": {"node": "22.x"}}
    cluster.write("engines", {"package.json": json.dumps(package), "server.js": SERVER})
    assert "node server.js" in cluster.push("engines")
    first = cluster.request("engines").json
    assert (first["node"][:4], first["owner"]) == ("v22.", 1000)
    assert "typescript" not in first["modules"]
    package["dependencies"] = {"ms": "^2.1", "express": "5"}
    cluster.write("engines", {"package.json": json.dumps(package)})
    cluster.push("engines")
    cluster.await_text("engines", '"express"')


def test_workspaces_and_install_scripts_use_the_current_source(cluster: PushCluster) -> None:
    scripts = {"postinstall": "cp template.js web/main.js", "start": "npm start -w web"}
    server = "require('http').createServer((_, res) => res.end('%s')).listen(process.env.PORT)"
    files = {
        "package.json": json.dumps({"workspaces": ["web"], "scripts": scripts}),
        "web/package.json": json.dumps({"name": "web", "scripts": {"start": "node main.js"}}),
    }
    for version in ("first", "later"):
        cluster.write("workspaces", {**files, "template.js": server % version})
        cluster.push("workspaces")
        cluster.await_text("workspaces", version)


def test_the_lock_format_9_selects_yarn_4_14(cluster: PushCluster) -> None:
    add_npm("@yarnpkg/cli-dist@4.14")
    cluster.write("format", {"package.json": '{"dependencies": {"ms": "2"}}', "server.js": SERVER})
    install = INSTALL["berry"].replace("cli-dist@4", "cli-dist@4.14")
    directory = cluster.develop("format", "node:24", f"{install}; npm pkg delete packageManager")
    assert "version: 9" in (directory / "yarn.lock").read_text()
    cluster.push("format")
    assert cluster.request("format").json["minute"] == 60_000
