"""Names the equivalents of the commands and options of Docker, kubectl and Heroku."""

import re
import shlex
from collections.abc import Collection, Sequence

from diegod.models.hints.did_you_mean import closest
from diegod.models.hints.printable import one_line

_PS = "diegod ps"
_REMOVE = "diegod lrp rm NAME for a service, or diegod task rm NAME for a task"
_STOP = "diegod lrp stop NAME for a service, or diegod task cancel NAME for a task"
_SHOW = "diegod lrp show NAME for a service, or diegod task show NAME for a task"
_DOCKER = {
    **dict.fromkeys(("ls", "list", "container", "containers", "port", "get"), _PS),
    **dict.fromkeys(("rm", "remove", "delete"), _REMOVE),
    **dict.fromkeys(("stop", "kill"), _STOP),
    **dict.fromkeys(("inspect", "describe"), _SHOW),
    **{verb: f"diegod lrp {verb} NAME" for verb in ("start", "update")},
    **{
        verb: f"diegod lrp {verb} NAME for a service, or diegod app {verb} APP for a pushed app"
        for verb in ("restart", "rollback")
    },
    **{verb: f"diegod compose {verb}" for verb in ("up", "down")},
    **dict.fromkeys(("load", "import"), "diegod image import FILE"),
    **dict.fromkeys(("database", "postgres"), "diegod db"),
    **{f"{noun} logs": "diegod logs NAME" for noun in ("service", "lrp", "task")},
    "scale": "diegod lrp scale NAME N",
    "create": "diegod run IMAGE",
    "attach": "diegod logs -f NAME, or diegod exec -it NAME sh",
    "images": "diegod image ls",
    "rmi": "diegod image rm IMAGE",
    "build": "diegod image build DIR",
    "pull": "diegod image pull IMAGE",
    "logout": "diegod registry logout HOST",
    "info": "diegod status",
    "system": "diegod status, diegod df, or diegod image prune",
    "swarm": "diegod machine init USER@HOST, and diegod machine add USER@HOST",
    "network": "--network NAME when you run a container. A network needs no other command",
    "help": "diegod -h, or diegod COMMAND -h",
}
#: The names of Kubernetes resources, and the noun that has `ls`, `show` and `rm` for each.
_RESOURCES = {
    "deployment deployments deploy service services svc statefulset statefulsets": "lrp",
    "job jobs": "task",
    "cronjob cronjobs": "task schedule",
    "node nodes": "cell",
    "namespace namespaces ns": "domain",
    "secret secrets": "secret",
    "pv pvc": "volume",
}
_KUBECTL = {
    **{
        f"{theirs} {resource}": f"diegod {noun} {ours}"
        for resources, noun in _RESOURCES.items()
        for resource in resources.split()
        for theirs, ours in (("get", "ls"), ("describe", "show NAME"), ("delete", "rm NAME"))
    },
    **{f"rollout {e}": f"diegod lrp {e} NAME" for e in ("history", "restart", "pause", "resume")},
    **{verb: f"diegod cell {verb} CELL" for verb in ("cordon", "uncordon", "drain")},
    **dict.fromkeys(("edit", "patch", "set"), "diegod lrp update NAME"),
    "rollout": "diegod lrp show NAME",
    "rollout undo": _DOCKER["rollback"],
    "get events": "diegod events",
    "get ingress": "diegod route ls",
    "describe pod": "diegod explain NAME/INDEX",
    "delete pod": "diegod lrp retire NAME/INDEX",
    "create deployment": "diegod run -d --name NAME IMAGE",
    "create namespace": "--domain NAME when you deploy. A domain needs no other command",
    "create secret": "diegod secret set NAME KEY=@FILE",
    "set image": "diegod lrp update NAME --image IMAGE",
    "set env": "diegod lrp update NAME -e NAME=VALUE",
    "expose": "diegod lrp update NAME --route HOST",
    "autoscale": "diegod lrp scale NAME --max-instances N --target-cpu N",
    "apply -f": "diegod apply FILE, with a spec file instead of a Kubernetes manifest",
    "diff": "diegod plan FILE",
    "cluster-info": "diegod status",
    "config get-contexts": "diegod context ls",
    "config current-context": "diegod context show",
    "config use-context": "diegod context use NAME",
}
#: A topic, such as `pg`, also covers its commands that are not listed, such as `pg:info`.
_HEROKU = {
    **dict.fromkeys(("apps:info", "apps:open", "open", "ps:", "dyno"), "diegod app show APP"),
    **dict.fromkeys(("apps:destroy", "destroy"), "diegod app rm APP"),
    **dict.fromkeys(("config:set", "config:add"), "diegod app env APP NAME=VALUE"),
    **dict.fromkeys(("ps:scale", "dyno:scale"), "diegod app scale APP TYPE=N"),
    **dict.fromkeys(("ps:restart", "dyno:restart"), "diegod app restart APP"),
    **dict.fromkeys(("ps:resize", "ps:type"), "diegod app scale APP --memory SIZE"),
    **dict.fromkeys(("pg", "redis", "addons"), "diegod db"),
    **dict.fromkeys(("psql", "pg:psql", "redis:cli"), "diegod db shell NAME"),
    **{f"maintenance:{e}": f"diegod route maintenance HOST {e}" for e in ("on", "off")},
    "apps": "diegod app ls",
    "apps:create": "diegod push --name APP",
    "config:": "diegod app env APP",
    "config:unset": "diegod app env APP --unset NAME",
    "ps:stop": "diegod app stop APP",
    "ps:exec": "diegod exec -it APP sh",
    "run:detached": "diegod app run APP --detach -- COMMAND",
    "releases": "diegod app releases APP",
    "releases:rollback": "diegod app rollback APP",
    "domains": "diegod route ls for host names, or diegod domain ls for namespaces",
    "domains:add": "diegod app route APP HOST",
    "domains:remove": "diegod app route APP HOST --rm",
    "certs": "diegod route ls",
    "buildpacks": "diegod push --name APP --builder NAME",
    "addons:create": "diegod db create NAME",
    "addons:attach": "diegod db bind NAME APP",
    "pg:backups": "diegod db export NAME FILE",
    "pg:backups:restore": "diegod db import NAME FILE",
}
#: The first one or two words after `diegod`, and what to use instead.
_COMMANDS = {**_DOCKER, **_KUBECTL, **_HEROKU}
#: The same, for words that mean something else without Heroku's `-a APP`.
_APP_COMMANDS = {
    **{e: f"diegod app {e} APP" for e in ("logs", "restart", "rollback", "start", "stop")},
    **dict.fromkeys(("ps", "info"), _HEROKU["apps:info"]),
    **dict.fromkeys(("create", "push"), _HEROKU["apps:create"]),
    "config": _HEROKU["config:"],
    "config set": _HEROKU["config:set"],
    "config unset": _HEROKU["config:unset"],
    "scale": _HEROKU["ps:scale"],
    "run": "diegod app run APP -- COMMAND",
}
#: Typical arguments of `heroku run` that are not a public image followed by a valid command.
_APP_PROCESS = re.compile(
    r"bash$|(sh|rake|bundle|npm|npx|yarn|(\./|/)?bin/\w+|python3? manage\.py|php artisan"
    r"|rails (c|console|runner|db:\S+))( |$)"
)
#: Commands that follow a noun, and the ones to suggest if the noun has them.
_VERBS = {
    "create": ("run", "up"),
    "inspect": ("show",),
    "describe": ("show",),
    "get": ("ls",),
    "remove": ("rm", "down"),
    "delete": ("rm", "down"),
    "rm": ("down",),
    "kill": ("cancel", "stop"),
    "stop": ("cancel",),
    "load": ("import",),
    "stack": ("compose",),
}
#: Options, and the ones to suggest if the command has them.
_OPTIONS = {
    **dict.fromkeys(("-f", "--force"), "--yes"),
    **dict.fromkeys(("-P", "--publish-all"), "--publish"),
    **dict.fromkeys(("--link", "--ip"), "--network"),
    **dict.fromkeys(("-n", "--namespace"), "--domain"),
    "--format": "--output",
    "--gpus": "--device",
    "--net": "--network",
}


def equivalent(arguments: Sequence[str]) -> str:
    """Return what to use instead of a rejected command line of another tool, or ""."""
    context, words = _without_option(arguments, "--context")
    while words and words[0].startswith("-") and words[0] not in ("-a", "--app"):
        del words[: 2 if words[0] in ("-o", "--output") else 1]  # options before the command
    starts_with_app = bool(_without_option(words[:3], "-a", "--app")[0])
    app, words = _without_option(words, "-a", "--app")
    if words[:1] == ["run"]:  # its other options belong to the container's command
        domain, app = "", app if starts_with_app or _is_app_process(words[1:]) else ""
    else:
        domain, words = _without_option(words, "-d", "--domain", "--namespace")
    if not words:
        return ""
    values = {"APP": [app or "APP", *(("-d", domain) if domain else ())]}
    values["diegod"] = ["diegod", "--context", context] if context else []
    values["TYPE=N"] = re.findall(r"(?<!\S)(\w[\w-]*=[0-9]+)(?![^ :])", " ".join(words))
    if words[0] in ("run", "run:detached"):
        values["COMMAND"] = words[2:] if words[1:2] == ["--"] else words[1:]
    template = _template(words, has_app=bool(app))
    return " ".join(shlex.join(values.get(each, ())) or each for each in template.split())


def _template(words: Sequence[str], *, has_app: bool) -> str:
    first, second, third, *_ = (*words, "", "")
    if first == "logs" and (has_app or words[-1] == "--tail"):
        follows = not {"-t", "--tail", "-f", "--follow"}.isdisjoint(words)
        service = "" if has_app else "diegod logs -f NAME, or "
        return service + _APP_COMMANDS["logs"] + " -f" * follows
    if first == "app" and has_app and second != "run":
        return "the app's name as the first argument, without -a"
    is_variable = (first, second) == ("config", "set") and is_assignment(third)
    known = _COMMANDS | _APP_COMMANDS if has_app or is_variable else _COMMANDS
    topic, colon = first.partition(":")[:2]
    keys = (f"{first} {second.partition('/')[0]}", first, first.rpartition(":")[0], topic + colon)
    template = next((known[key] for key in keys if key in known), "")
    if template == _APP_COMMANDS["rollback"] and re.fullmatch("v?[0-9]+", second):
        return f"{template} --to {second.removeprefix('v')}"
    process = re.fullmatch(r"(\w[\w-]*)(\.[0-9]+)?", second)  # such as worker.1
    if process and template in (_APP_COMMANDS[each] for each in ("restart", "start", "stop")):
        return f"{template} --process {process[1]}"
    return template


def is_assignment(word: str) -> bool:
    """Return whether the word sets an environment variable. The keys of settings are lowercase."""
    return bool(re.match(r"[A-Z_][A-Z0-9_]*=", word))


def _is_app_process(words: Sequence[str]) -> bool:
    return bool(_APP_PROCESS.match(" ".join(words)))


def is_heroku_run(words: Sequence[str]) -> bool:
    """Return whether the image and command of `diegod run` are Heroku's `COMMAND -a APP`."""
    app, command = _without_option(words, "-a", "--app")
    return bool(app) and _is_app_process(command)


def _without_option(words: Sequence[str], *flags: str) -> tuple[str, list[str]]:
    """Return the value of an option, or "", and the other words."""
    for index, word in enumerate(words):
        if word == "--":
            break
        flag, equals, value = word.partition("=")
        value = value if equals else "".join(words[index + 1 : index + 2])
        if flag in flags and value and not value.startswith("-"):
            return value, [*words[:index], *words[index + (1 if equals else 2) :]]
    return "", [*words]


def unknown_command(word: str, known: Collection[str]) -> str:
    problem = f'unknown command "{one_line(word)}".'
    near = next((e for e in _VERBS.get(word, ()) if e in known), None) or closest(word, known)
    return f'{problem} Did you mean "{near}"?' if near else problem


def similar_option(flag: str, known: Collection[str]) -> str | None:
    return near if (near := _OPTIONS.get(flag)) in known and flag not in known else None
