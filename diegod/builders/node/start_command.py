"""Decides whether a project is a server or a static site, and how a server starts."""

import posixpath
import re
import shlex

from diegod.builders.node.package_json import Package
from diegod.contracts.builder import Source

#: Start scripts that run a development server, which the project's build output replaces.
_DEVELOPMENT_SERVER = re.compile(
    r"(?:^|[ &;])(?:vite(?: dev| serve| preview| -|$)|(?:react-scripts|craco|docusaurus) start"
    r"|react-app-rewired start|(?:ng|vue-cli-service|webpack|gatsby|ember|rspack) serve"
    r"|webpack-dev-server|gatsby develop|(?:astro|vitepress|rsbuild|nuxt|nuxi) dev|parcel(?: |$)"
    r"|(?:@11ty/)?eleventy --serve)"
)
#: Packages whose build output is a server, and the command that starts it.
_FRAMEWORK_SERVERS = {
    "@sveltejs/adapter-node": "node build/index.js",
    "@astrojs/node": "node dist/server/entry.mjs",
    "nuxt": "node .output/server/index.mjs",
    "next": "next start",
}
_SITE_GENERATORS = (
    *("vite", "astro", "react-scripts", "@angular/cli", "@vue/cli-service", "@docusaurus/core"),
    *("gatsby", "@11ty/eleventy", "vitepress", "vuepress", "parcel", "@rsbuild/core", "hexo"),
    *("html-webpack-plugin", "ember-cli"),
)
_SERVER_FILES = ("server.js", "server.mjs", "server.cjs")
INDEX_FILES = ("index.html", "public/index.html")


def is_static_site(source: Source, package: Package) -> bool:
    """Return whether the project's files need only a web server."""
    paths = source.paths()
    if has_procfile_web(source):
        return False
    if _is_exported(source, package):
        return True
    if _start_script(package) or _framework_server(package):
        return False
    if "start" not in package.scripts and any(name in paths for name in _SERVER_FILES):
        return False
    if package.build_script and any(map(package.depends_on, _SITE_GENERATORS)):
        return True
    if any(map(package.depends_on, ("express", "fastify", "koa", "hono", "@hapi/hapi"))):
        return False
    return any(name in paths for name in INDEX_FILES)


def has_procfile_web(source: Source) -> bool:
    lines = (source.read_text("Procfile") or "").split("\n")
    return any(line.partition(":")[0].strip() == "web" for line in lines)


def detect_start(source: Source, package: Package, manager: str) -> str:
    """Return the shell command of the web process, or "" if there is no usual one."""
    if script := _start_script(package):
        return f"{manager} start" if script == "start" else f"{manager} run {script}"
    if command := _framework_server(package):
        return command
    paths = source.paths()
    main = posixpath.normpath(package.main) if package.main.isprintable() else "."
    is_built = bool(package.build_script) and main.startswith(("dist/", "build/", "lib/", "out/"))
    for name in (*_SERVER_FILES, main, f"{main}.js", "index.js", "app.js"):
        if name in paths or (name == main and is_built):
            return f"node {shlex.quote('./' + name if name.startswith('-') else name)}"
    return ""


def dev_tool_at_run_time(source: Source, package: Package) -> str:
    """Return a dev dependency that a process needs, so that pruning would break it, or ""."""
    commands = source.read_text("Procfile") or ""
    if not has_procfile_web(source):
        commands += " " + (_start_script(package) or _framework_server(package))
    words = _words(commands)
    for _ in range(3):  # Scripts can run other scripts.
        names = [name for word in words for name in (word, f"pre{word}")]
        words |= _words(" ".join(package.scripts.get(name, "") for name in names))
    needed = words & (package.dev_dependencies.keys() - package.dependencies.keys())
    return min((name for name in needed if name.isprintable()), default="")


def _words(commands: str) -> set[str]:
    return set(re.findall(r"[\w@:.-]+", commands))


def _start_script(package: Package) -> str:
    start = package.scripts.get("start", "").strip()
    if start.startswith("nest start") and "start:prod" in package.scripts:
        return "start:prod"
    is_replaced = package.build_script and _DEVELOPMENT_SERVER.search(start)
    return "start" if start and not is_replaced else ""


def _framework_server(package: Package) -> str:
    return next((run for name, run in _FRAMEWORK_SERVERS.items() if package.depends_on(name)), "")


def _is_exported(source: Source, package: Package) -> bool:
    if re.search(r"\bnux[ti] generate\b", package.scripts.get(package.build_script, "")):
        return True
    configs = (source.read_text(f"next.config.{suffix}") for suffix in ("js", "mjs", "ts"))
    export = re.compile(r"""^[^/\n]{0,200}\boutput: ?["']export["']""", re.MULTILINE)
    return any(export.search(config or "") for config in configs)
