"""Plans the build of a static site, from plain files or from the output of a Node.js build."""

import re
from collections.abc import Mapping
from contextlib import suppress
from typing import ClassVar

from diegod.builders import priorities
from diegod.builders.app_source import app_source, first_path, procfile_commands
from diegod.builders.node.assets import with_assets
from diegod.builders.node.frameworks import MULTI_PAGE_GENERATORS, SITE_GENERATORS, needed_adapter
from diegod.builders.node.package_json import read_package
from diegod.builders.node.project import read_project
from diegod.builders.node.start_command import INDEX_FILES, is_static_site
from diegod.builders.server_configs import HTACCESS, OTHER_SERVERS, foreign_config_notes
from diegod.builders.server_signs import server_signs
from diegod.builders.shell_scripts import plan_script, read_script, shell_assignments
from diegod.builders.static.staticfile import read_staticfile
from diegod.contracts.builder import (
    APP_DIRECTORY,
    BaseImage,
    BuildError,
    BuildPlan,
    Detection,
    Source,
)

_NGINX = BaseImage("nginx", "stable")
_OUTPUT = ".diegod-site"


class StaticBuilder:
    example: ClassVar[Mapping[str, str]] = {
        "index.html": "<h1>Hello</h1>\n",
        "package.json": '{"scripts": {"build": "vite build"}, "devDependencies": {"vite": "7"}}',
        "Staticfile": "root: dist\n",
    }

    def detect(self, source: Source) -> Detection | None:
        paths = source.paths()
        if "Staticfile" in paths:
            return Detection("Staticfile", priorities.STATICFILE)
        if "package.json" not in paths:
            index = next((name for name in INDEX_FILES if name in paths), "")
            is_served = "web" in procfile_commands(source)
            priority = priorities.SERVED_PAGE if is_served else priorities.PAGE
            return Detection(index, priority) if index else None
        try:
            package = read_package(source)
        except BuildError:
            return None  # The Node.js builder reports the error.
        priority = priorities.BUILT_SITE if package.is_built else priorities.PAGE
        if is_static_site(source, package):
            return Detection("package.json without a server", priority)
        # Such a framework can be configured to write only pages, as an earlier push may have shown.
        may_be_site = needed_adapter(source, package)
        return Detection("package.json", priorities.LANGUAGE_FILE) if may_be_site else None

    def plan(self, source: Source) -> BuildPlan:
        settings = read_staticfile(source)
        web = procfile_commands(source).get("web", "")
        if web and not re.search(r"(^|\s)(/app/start|\./start|nginx)(\s|$)", web):
            raise BuildError(
                "the app has a web command, but the image of a static site has only nginx and the "
                "site's files. Remove the command, or use another builder or a Dockerfile"
            )
        package, workspace = read_package(source), app_source(source).workspace
        has_project = package.is_built and "package.json" in source.paths()
        project = read_project(source) if has_project else None
        has_pages = project and any(map(project.package.depends_on, MULTI_PAGE_GENERATORS))
        advice = "Use route options for access rules, redirects and headers"
        configs = foreign_config_notes(source, f"{OTHER_SERVERS}|{HTACCESS}", advice)
        if not package.is_built and settings.root not in ("", "."):
            _require_directory(source, settings.root)
        variables = {
            "root": settings.root,
            "source_root": _source_root(source),
            "pushstate": settings.pushstate or ("off" if has_pages else ""),
            "output": _OUTPUT,
            "app_member": workspace.app if workspace else "",
            "nginx_conf": read_script("static/nginx.conf"),
            "start_sh": read_script("static/start.sh"),
            "graceful_server_sh": read_script("scripts/graceful_server.sh"),
        }
        build = ""
        if project:
            build = project.install_functions() + read_script("static/build.sh")
        elif package.build_command:
            build = plan_script("static/command.sh")
        plan = BuildPlan(
            summary="Static site" + (f", built by {project.summary}" if project else ""),
            build_image=project.image if project else _NGINX,
            run_image=_NGINX,
            script=shell_assignments(variables)
            + "site=$PWD/$output\n"
            + (build and build + read_script("static/output.sh"))
            + read_script("static/publish.sh"),
            output_directory=_OUTPUT,
            environment={"PATH": f"{APP_DIRECTORY}/bin:${{PATH}}"},
            processes={"web": f"{APP_DIRECTORY}/start"},
            notes=[*settings.notes, *configs, *(project.notes if project else ())],
        )
        return with_assets(source, plan) if build and not project else plan


def published_server_files(source: Source) -> list[str]:
    """Return the files of a server that the site would include, without a Staticfile."""
    root = _source_root(source)
    prefixes: tuple[str, ...] = ("",) if root == "." else (f"{root}/",)
    with suppress(BuildError):
        if any(map(read_package(source).depends_on, SITE_GENERATORS)):
            prefixes = ("public/", "static/")  # the directories that bundlers copy
    return [path for path in server_signs(source) if path.startswith(prefixes)]


def _source_root(source: Source) -> str:
    return "public" if first_path(source, *INDEX_FILES) == "public/index.html" else "."


def _require_directory(source: Source, root: str) -> None:
    if not any(path.startswith(f"{root}/") for path in source.paths()):
        raise BuildError(
            f"Staticfile: the root directory {root!r} has no files to upload. "
            "Check its name, and that .gitignore and .cfignore do not exclude it."
        )
