"""Decides whether a project is a server or a static site, and how a server starts."""

import posixpath
import re
import shlex

from diegod.builders.app_source import app_source, first_path, procfile_commands
from diegod.builders.commands import expanded_commands
from diegod.builders.node.frameworks import (
    SITE_GENERATORS,
    framework_server,
    is_exported,
    needed_adapter,
)
from diegod.builders.node.package_json import Package, read_package
from diegod.builders.server_signs import is_server_code
from diegod.contracts.builder import Source

#: Start scripts that run a development server, which the project's build output replaces.
_DEVELOPMENT_SERVER = re.compile(
    r"(?:^|[ &;])(?:vite(?: dev| serve| preview| -|$)|(?:react-scripts|craco|docusaurus) start"
    r"|react-app-rewired start|(?:ng|vue-cli-service|webpack|gatsby|ember|rspack) serve"
    r"|webpack-dev-server|gatsby develop|(?:astro|vitepress|rsbuild|nuxt|nuxi|next) dev"
    r"|parcel(?: |$)|expo start|(?:@11ty/)?eleventy --serve)"
)
#: The output directory of an Nx project is unknown, so this server cannot be replaced.
_NX_SERVER = re.compile(r"\bnx (?:[^&;|]{0,200}[ :=])?(?:serve|dev)(?![\w-])")
_SERVER_PACKAGES = ("express", "fastify", "koa", "hono", "elysia", "@hapi/hapi", "@nestjs/core")
_SERVER_FILES = ("server.js", "server.mjs", "server.cjs")
_BUN_FILES = ("index.ts", "server.ts", "src/index.ts")
INDEX_FILES = ("index.html", "public/index.html")


def is_static_site(source: Source, package: Package) -> bool:
    """Return whether the project's files need only a web server."""
    paths = source.paths()
    if has_procfile_web(source):
        return False
    if is_exported(source, package):
        return True
    if (
        _start_script(package)
        or framework_server(source, package)
        or needed_adapter(source, package)
    ):
        return False
    if "start" not in package.scripts and any(name in paths for name in _SERVER_FILES):
        return False
    if package.is_built and any(map(package.depends_on, SITE_GENERATORS)):
        return True
    if has_server(source, package):
        return False
    return any(name in paths for name in INDEX_FILES)


def has_server(source: Source, package: Package) -> bool:
    if framework_server(source, package) or any(map(package.depends_on, _SERVER_PACKAGES)):
        return True
    return is_server_code(source, _entry_file(source, package))


def has_procfile_web(source: Source) -> bool:
    return "web" in procfile_commands(source)


def detect_start(source: Source, package: Package, manager: str) -> str:
    """Return the shell command of the web process, or "" if there is no usual one."""
    if script := _start_script(package):
        return f"{manager} start" if script == "start" else f"{manager} run {shlex.quote(script)}"
    if command := framework_server(source, package):
        return command
    name = "" if needed_adapter(source, package) else _entry_file(source, package)
    runtime = "bun" if manager == "bun" else "node"
    return name and f"{runtime} {shlex.quote('./' + name if name.startswith('-') else name)}"


def start_problem(source: Source, package: Package) -> str:
    """Return why an app without a Procfile could not start, or ""."""
    if _start_script(package):
        return ""
    if adapter := needed_adapter(source, package):
        return f'{adapter}, or add a "start" script that runs the server'
    if (command := framework_server(source, package)) and not package.is_built:
        fix = "Add one, or set `build.command` in manifest.yml"
        return f'package.json has no "build" script, which `{command}` needs. {fix}'
    if detect_start(source, package, "npm"):
        return ""
    return (
        'package.json has no "start" script, and there is no server.js. Add one of them, a '
        "Procfile or `command` in manifest.yml. For a static site, add an empty file named "
        "Staticfile"
    )


def starts_development_server(source: Source, package: Package) -> bool:
    web = procfile_commands(source).get("web") or detect_start(source, package, "npm")
    commands = map(" ".join, expanded_commands(source, web))
    return any(_NX_SERVER.search(each) or _DEVELOPMENT_SERVER.search(each) for each in commands)


def _entry_file(source: Source, package: Package) -> str:
    main = posixpath.normpath(package.main) if package.main.isprintable() else "."
    is_built = package.is_built and main.startswith(("dist/", "build/", "lib/", "out/"))
    is_bun = bool(first_path(source, "bun.lock", "bun.lockb", "bunfig.toml"))
    names = (
        *_SERVER_FILES,
        main,
        f"{main}.js",
        "index.js",
        "app.js",
        *(_BUN_FILES if is_bun else ()),
    )
    return next((n for n in names if n in source.paths() or (n == main and is_built)), "")


def dev_tool_at_run_time(source: Source, package: Package) -> str:
    """Return a dev dependency that a process needs, so that pruning would break it, or ""."""
    commands = source.read_text("Procfile") or ""
    if not has_procfile_web(source):
        commands += " " + (_start_script(package) or framework_server(source, package))
    words = _words(commands)
    for _ in range(3):  # Scripts can run other scripts.
        names = [name for word in words for name in (word, f"pre{word}")]
        words |= _words(" ".join(package.scripts.get(name, "") for name in names))
    if package.depends_on("next") and first_path(source, "next.config.ts", "next.config.mts"):
        words.add("typescript")  # otherwise, Next.js installs it at each start
    workspace = app_source(source).workspace
    shared = read_package(workspace.files).dev_dependencies if workspace and workspace.node else {}
    needed = words & ({*package.dev_dependencies, *shared} - package.dependencies.keys())
    return min((name for name in needed if name.isprintable()), default="")


def _words(commands: str) -> set[str]:
    return set(re.findall(r"[\w@:.-]+", commands))


def _start_script(package: Package) -> str:
    start = package.scripts.get("start", "").strip()
    if start.startswith("nest start") and "start:prod" in package.scripts:
        return "start:prod"
    for name in package.scripts:  # Angular's server
        if name.startswith("serve:ssr") and name.isprintable() and "ng serve" in start:
            return name
    is_replaced = package.is_built and _DEVELOPMENT_SERVER.search(start)
    return "start" if start and not is_replaced else ""
