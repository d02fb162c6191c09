"""Plans the build of a static site, from plain files or from the output of a Node.js build."""

from diegod.builders.node.package_json import read_package
from diegod.builders.node.project import assignments, read_project, script_text
from diegod.builders.node.start_command import INDEX_FILES, is_static_site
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
            "nginx_conf": script_text("static", "nginx.conf"),
            "start_sh": script_text("static", "start.sh"),
        }
        build = project.install_functions() + script_text("static", "build.sh") if project else ""
        return BuildPlan(
            summary="Static site" + (f", built by {project.summary}" if project else ""),
            build_image=project.image if project else _NGINX,
            run_image=_NGINX,
            script=assignments(variables)
            + "site=$PWD/$output\n"
            + build
            + script_text("static", "publish.sh"),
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
