"""Plans the build of a Node.js server."""

from collections.abc import Mapping
from typing import ClassVar

from diegod.builders.node.project import read_project
from diegod.builders.node.start_command import detect_start, dev_tool_at_run_time
from diegod.builders.shell_scripts import read_script, shell_assignments
from diegod.contracts.builder import APP_DIRECTORY, BuildPlan, Detection, Source

#: The directory of the image that has the package manager and its wrappers.
_TOOLS = "/opt/diegod/node"


class NodeBuilder:
    example: ClassVar[Mapping[str, str]] = {
        "package.json": '{"scripts": {"start": "node server.js"}, "engines": {"node": ">=22"}}',
        "package-lock.json": "{}",
        ".nvmrc": "24\n",
        "Procfile": "web: npm start\n",
    }

    def detect(self, source: Source) -> Detection | None:
        return Detection("package.json", priority=20) if "package.json" in source.paths() else None

    def plan(self, source: Source) -> BuildPlan:
        project = read_project(source)
        start = detect_start(source, project.package, project.manager.name)
        notes = list(project.notes)
        if not start and "Procfile" not in source.paths():
            notes.append(
                'package.json has no "start" script, and there is no server.js. Add one of them or '
                "a Procfile. For a static site, add an empty file named Staticfile."
            )
        if dev_tool := dev_tool_at_run_time(source, project.package):
            notes.append(
                f"Dev dependencies remain in the image, because a process runs {dev_tool}. "
                'Move it to "dependencies" for a smaller image.'
            )
        variables = {
            "tools": _TOOLS,
            "retain_dev": "1" if dev_tool else "",
            "run_script_js": read_script("node/run_script.cjs"),
        }
        return BuildPlan(
            summary=project.summary,
            build_image=project.image,
            script=project.install_functions()
            + shell_assignments(variables)
            + read_script("node/server.sh"),
            environment={
                "NODE_ENV": "production",
                "HOST": "0.0.0.0",  # noqa: S104 - Astro and others listen on localhost otherwise
                "PATH": f"{_TOOLS}/bin:{APP_DIRECTORY}/node_modules/.bin:${{PATH}}",
            },
            processes={"web": start} if start else {},
            notes=notes,
        )
