"""Checks cluster-wide values, so that a value never prevents a role from starting."""

import json
from pathlib import Path

from diegod.config.cluster_keys import HAPROXY, MESH, is_within
from diegod.config.schema import Settings, contradictions
from diegod.config.toml_lines import Path as KeyPath
from diegod.world.background import find_program


def start_problems(role: str, settings: Settings) -> list[tuple[KeyPath, str]]:
    """Return why the role would not start. It ignores the cluster's values that are the cause."""
    found = contradictions(settings)
    if not runs_router(role, settings):
        return found
    if settings.router.acme.email and not Path(settings.tls.dir, "router.crt").exists():
        message = (
            "requires a router certificate on this machine. Run diegod token create --role router, "
            "and then diegod join with that token on the machine"
        )
        found.append((("router", "acme", "email"), message))
    for name, value in settings.router.emitters.get("haproxy", {}).items():
        if problem := _haproxy_problem(name, value):  # an option of a later release, for example
            found.append((("router", "emitters", "haproxy"), problem))
    return found


def missing_programs(role: str, settings: Settings) -> dict[str, str]:
    """Return problems by key. These values still apply: traffic must not become unencrypted."""
    needed = {}
    if role in ("cell", "router") and settings.network.mesh in ("offered", "wireguard"):
        needed[MESH] = ("wg", "wireguard-tools wireguard-go")
    if runs_router(role, settings) and settings.router.acme.email:
        needed["router.acme.email"] = ("lego", "lego")
    if runs_router(role, settings) and settings.router.floating_addresses:
        needed["router.floating_addresses"] = ("keepalived", "keepalived")
    return {
        key: f"{program} is not installed. Run apt-get install {packages}"
        for key, (program, packages) in needed.items()
        if not find_program(program)
    }


def runs_router(role: str, settings: Settings) -> bool:
    return role == "router" or (role == "cell" and settings.cell.router)


def plugin_problem(key: str, stored: str) -> str:
    """Validate a value whose rules belong to a plugin. Return "" if it is valid."""
    if not is_within(key, HAPROXY):
        return ""
    return _haproxy_problem(key.rpartition(".")[2], json.loads(stored))


def _haproxy_problem(name: str, value: object) -> str:
    from diegod.router.haproxy_emitter import HaproxyEmitter

    try:
        HaproxyEmitter(Path(), {name: value})  # it uses no file before the first `emit`
    except ValueError as error:
        return str(error)
    return ""
