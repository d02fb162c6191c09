"""Turns a builder's plan into the definition of its staging task, which runs `scripts/`."""

from collections.abc import Iterator, Mapping
from copy import deepcopy

from diegod.builders.base_images import plan_images
from diegod.builders.shell_scripts import read_script, shell_assignments
from diegod.builders.workspace import WORKSPACE_DIRECTORY
from diegod.contracts.builder import APP_DIRECTORY, BuildPlan
from diegod.models.limits import DAY_MS, MINUTE_MS
from diegod.specs.apps.shell_variables import RESTART_IN_BASH, removed_by_shell
from diegod.specs.databases.credentials import is_public_key
from diegod.v1 import definition_pb2 as d
from diegod.v1.app_pb2 import AppConfig, BuildConfig

#: It is a variable of the image, so a rollback restores it. Heroku's builds have the same one.
COMMIT_VARIABLE = "SOURCE_VERSION"
DEFAULT_MEMORY_MB = 1024
DEFAULT_TIMEOUT_MS = 30 * MINUTE_MS
_DISK_MB = 4096
_PIDS_MAX = 2048
#: The CPU weight and the scheduling priority. Other workloads have 50 by default.
_LOW = 10
_APP_USER = "1000:1000"
_SCRIPTS = (
    *("stage.sh", "build.sh", "apt.sh", "tools.sh", "hidden.sh"),
    *("mask.sh", "secret_patterns.awk"),
)
#: The app's values of these variables are meant for its own image, and would break the build.
_RUNTIME_ONLY = ("PATH", "HOME", "LD_PRELOAD", "PYTHONHOME", "TMPDIR")


def staging_task(
    plan: BuildPlan,
    *,
    app: str,
    domain: str,
    source_layer: str,
    build: BuildConfig,
    config: AppConfig,
    base_images: Mapping[str, str],
    tools: Mapping[str, str] | None = None,
    preferred_cell_id: str = "",
    clear_cache: bool = False,
    member: str = "",
    commit: str = "",
) -> d.TaskDefinition:
    """Return the definition, without a `task_guid`. Raises BuildError.

    `base_images` is the result of `base_images.configured_images`. `tools` has the rootfs of each
    tool image, with its digest. `member` is the app's directory, if the source is a workspace.
    """
    build, known = deepcopy(build), {COMMIT_VARIABLE: commit} if commit else {}
    for secret in (each for each in build.secrets if member):  # /app must not exist yet
        if secret.path.startswith(f"{APP_DIRECTORY}/"):
            secret.path = secret.path.replace(APP_DIRECTORY, f"{WORKSPACE_DIRECTORY}/{member}", 1)
    build_image, run_image = plan_images(plan, base_images, build.base_image)
    task = build_task(app, domain, source_layer, build, preferred_cell_id)
    variables = _variables(build, config, known)
    names = [*variables, *(each.environment_variable for each in build.secrets)]
    parameters = {
        "needs_bash": ", ".join(removed_by_shell(names)),
        "memory_mb": str(task.memory_mb),
        "tools": "\n".join(" ".join([tool.name, *tool.paths]) for tool in plan.tool_images),
        "build_image": build_image.removeprefix("docker://"),
        "runs_on_build_image": "yes" if run_image == build_image else "",
        "output_directory": plan.output_directory,
        "top": WORKSPACE_DIRECTORY if member else APP_DIRECTORY,
        "member": member,
        "app_user": _APP_USER,
        "packages": " ".join(plan.system_packages),
        "clear_cache": "yes" if clear_cache else "",
        **_secret_parameters(build, config),
    }
    task.rootfs = build_image
    task.action.run.CopyFrom(
        d.RunAction(path="/bin/sh", args=["/diegod/scripts/stage.sh"], dir="/", user="0:0")
    )
    task.environment_variables.update(variables)
    task.secrets.extend(build.secrets)
    task.volume_mounts.add(path="/diegod/cache", cache=f"build-{app}")
    for name, rootfs in (tools or {}).items():
        task.volume_mounts.add(path=f"/diegod/images/{name}", image=rootfs, read_only=True)
    task.volume_mounted_files.extend(_script_files(plan, parameters))
    task.output_image.CopyFrom(_output(plan, "" if run_image == build_image else run_image))
    task.output_image.environment_variables.update(known)
    return task


def build_task(
    app: str, domain: str, source_layer: str, build: BuildConfig, preferred_cell_id: str
) -> d.TaskDefinition:
    """Return the fields that all builds share: the source, the limits and the low priority."""
    task = d.TaskDefinition(
        domain=domain,
        app=app,
        annotation="staging",
        volume_mounts=[d.VolumeMount(path="/diegod/source", layer=source_layer, read_only=True)],
        memory_mb=build.memory_mb if build.HasField("memory_mb") else DEFAULT_MEMORY_MB,
        disk_mb=_DISK_MB,
        cpu_weight=_LOW,
        priority=_LOW,
        max_pids=_PIDS_MAX,
        container=d.ContainerOptions(oom_score_adj=1000),
        start_deadline_ms=15 * MINUTE_MS,
        execution_timeout_ms=build.timeout_ms or DEFAULT_TIMEOUT_MS,
        stop_timeout_ms=1000,
        retention_ms=DAY_MS,
    )
    if preferred_cell_id:
        task.placement.preferences.add(constraint=f"cell = {preferred_cell_id}")
    return task


def _variables(build: BuildConfig, config: AppConfig, known: Mapping[str, str]) -> dict[str, str]:
    plain = {k: v for k, v in config.environment_variables.items() if k not in _RUNTIME_ONLY}
    secret = {each.environment_variable for each in build.secrets}
    merged = {"HOME": "/root", **known, **plain, **build.environment_variables}
    return {name: value for name, value in merged.items() if name not in secret}


def _secret_parameters(build: BuildConfig, config: AppConfig) -> dict[str, str]:
    variables = {each.environment_variable for each in build.secrets} - {""}
    public = {x.environment_variable for x in build.secrets if is_public_key(x.name, x.key)}
    withheld = {each.environment_variable or each.path for each in config.secrets}
    paths = {each.path for each in build.secrets} - {""}
    return {
        "secret_variables": " ".join(sorted(variables - public)),
        "secret_paths": "\n".join(sorted(paths)),
        "withheld": ", ".join(
            sorted(withheld - variables - paths - {*build.environment_variables})
        ),
    }


def _script_files(plan: BuildPlan, parameters: Mapping[str, str]) -> Iterator[d.MountedFile]:
    contents = {name: read_script(f"scripts/{name}") for name in _SCRIPTS}
    contents["parameters.sh"] = shell_assignments(parameters)
    contents["restart_in_bash.sh"] = RESTART_IN_BASH
    contents["plan.sh"] = plan.script
    for name, content in contents.items():
        yield d.MountedFile(path=f"/diegod/scripts/{name}", content=content)


def _output(plan: BuildPlan, base: str) -> d.ImageOutput:
    web = plan.processes.get("web")
    return d.ImageOutput(
        directory="/diegod/image",
        base=base,
        environment_variables={"HOME": APP_DIRECTORY, **plan.environment},
        working_dir=APP_DIRECTORY,
        user=_APP_USER,
        command=["/bin/sh", "-c", web] if web else [],
    )
