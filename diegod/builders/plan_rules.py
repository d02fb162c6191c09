"""Validates a builder's plan. Pure."""

import re
from collections.abc import Iterator

from diegod.builders.aptfile import is_package
from diegod.contracts.builder import BuildPlan
from diegod.models.definitions.image_reference import full_name
from diegod.models.validation import field_rules

_PLAIN_PATH = re.compile(r"\w[\w.-]*(/\w[\w.-]*)*", re.ASCII)


def plan_problems(plan: BuildPlan) -> Iterator[str]:
    if not plan.summary:
        yield "summary is empty"
    for image in (plan.build_image, plan.run_image, *plan.tool_images):
        if image is not None and not full_name(f"{image.name}:{image.version}"):
            yield f"{image.name}:{image.version} is not a valid image name"
    for tool in plan.tool_images:
        if not tool.paths or not all(map(_PLAIN_PATH.fullmatch, (tool.name, *tool.paths))):
            yield f"the tool image {tool.name} needs relative paths without spaces"
    directory = plan.output_directory
    if not directory or directory.startswith("/") or ".." in directory.split("/"):
        yield f"output_directory {directory!r} is not a relative path inside the app"
    for problem in field_rules.environment("environment", plan.environment):
        yield f"{problem.path} {problem.message}"
    for process, command in plan.processes.items():
        if not command.strip():
            yield f"the command of the process type {process} is empty"
    for package in plan.system_packages:
        if not is_package(package):
            yield f"{package!r} is not a Debian package name"
