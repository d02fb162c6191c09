"""Names the equivalents of the commands and options that users know from Docker and kubectl."""

from collections.abc import Collection

from diegod.models.hints.did_you_mean import closest
from diegod.models.hints.printable import one_line

_PS = "diegod ps"
_REMOVE = "diegod lrp rm NAME for a service, or diegod task rm NAME for a task"
_STOP = "diegod lrp stop NAME for a service, or diegod task cancel NAME for a task"
_SHOW = "diegod lrp show NAME for a service, or diegod task show NAME for a task"
#: Commands that follow `diegod`, and what to use instead.
_COMMANDS = {
    **dict.fromkeys(("ls", "list", "container", "containers", "port", "get"), _PS),
    **dict.fromkeys(("rm", "remove", "delete"), _REMOVE),
    **dict.fromkeys(("stop", "kill"), _STOP),
    **dict.fromkeys(("inspect", "describe"), _SHOW),
    **{verb: f"diegod lrp {verb} NAME" for verb in ("start", "restart", "update", "rollback")},
    **{verb: f"diegod compose {verb}" for verb in ("up", "down")},
    **dict.fromkeys(("load", "import"), "diegod image import FILE"),
    **dict.fromkeys(("database", "pg", "postgres", "redis", "addons:create"), "diegod db"),
    **dict.fromkeys(("psql", "pg:psql", "redis:cli"), "diegod db shell NAME"),
    "scale": "diegod lrp scale NAME N",
    "create": "diegod run",
    "attach": "diegod logs -f NAME, or diegod exec -it NAME sh",
    "images": "diegod image ls",
    "rmi": "diegod image rm IMAGE",
    "build": "diegod image build DIR",
    "pull": "diegod image pull IMAGE",
    "login": "diegod registry login",
    "logout": "diegod registry logout",
    "info": "diegod status",
    "system": "diegod status, diegod df, or diegod image prune",
    "swarm": "diegod init, and diegod join",
    "network": "--network NAME when you run a container. A network needs no other command",
    "help": "diegod -h, or diegod COMMAND -h",
}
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
    "--format": "--output",
    "--gpus": "--device",
    "--net": "--network",
}


def unknown_command(word: str, known: Collection[str], *, is_top_level: bool) -> str:
    problem = f'unknown command "{one_line(word)}".'
    if is_top_level and word in _COMMANDS:
        return f"{problem} Use {_COMMANDS[word]}"
    near = next((e for e in _VERBS.get(word, ()) if e in known), None) or closest(word, known)
    return f'{problem} Did you mean "{near}"?' if near else problem


def similar_option(flag: str, known: Collection[str]) -> str | None:
    return near if (near := _OPTIONS.get(flag)) in known else None
