"""Plans the build of a static site, from plain files or from the output of a Node.js build."""

from collections.abc import Mapping
from typing import ClassVar

from diegod.builders.node.package_json import read_package
from diegod.builders.node.project import read_project
from diegod.builders.node.start_command import INDEX_FILES, is_static_site
from diegod.builders.shell_scripts import read_script, shell_assignments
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
            return Detection("Staticfile", priority=45)
        if "package.json" not in paths:
            index = next((name for name in INDEX_FILES if name in paths), "")
            return Detection(index, priority=10) if index else None
        try:
            is_site = is_static_site(source, read_package(source))
        except BuildError:
            return None  # The Node.js builder reports the error.
        return Detection("package.json without a server", priority=25) if is_site else None

    def plan(self, source: Source) -> BuildPlan:
        settings = read_staticfile(source)
        paths = source.paths()
        is_built = "package.json" in paths and bool(read_package(source).build_script)
        project = read_project(source) if is_built else None
        source_root = "public" if "public/index.html" in paths else "."
        if not project and settings.root not in ("", "."):
            _require_directory(source, settings.root)
        variables = {
            "root": settings.root,
            "source_root": "." if "index.html" in paths else source_root,
            "pushstate": settings.pushstate,
            "output": _OUTPUT,
            "nginx_conf": read_script("static/nginx.conf"),
            "start_sh": read_script("static/start.sh"),
        }
        build = project.install_functions() + read_script("static/build.sh") if project else ""
        return BuildPlan(
            summary="Static site" + (f", built by {project.summary}" if project else ""),
            build_image=project.image if project else _NGINX,
            run_image=_NGINX,
            script=shell_assignments(variables)
            + "site=$PWD/$output\n"
            + build
            + read_script("static/publish.sh"),
            output_directory=_OUTPUT,
            processes={"web": f"{APP_DIRECTORY}/start"},
            notes=[*settings.notes, *(project.notes if project else ())],
        )


def _require_directory(source: Source, root: str) -> None:
    if not any(path.startswith(f"{root}/") for path in source.paths()):
        raise BuildError(
            f"Staticfile: the root directory {root!r} has no files to upload. "
            "Check its name, and that .gitignore and .cfignore do not exclude it."
        )
