"""Loads the containers' AppArmor profiles (`apparmor.profile`) on a host that has AppArmor."""

import asyncio
import logging
from contextlib import suppress
from importlib import resources
from pathlib import Path

from diegod.contracts.backend import BackendError, Finding
from diegod.oci import host
from diegod.oci.bundle import DEFAULT_APPARMOR, PERMISSIVE_APPARMOR
from diegod.oci.processes import TOOL_ENVIRONMENT
from diegod.oci.seccomp_profile import DEFAULT, UNCONFINED
from diegod.world.programs import output_of

_PARSER = "apparmor_parser"
_ENABLED = Path("/sys/module/apparmor/parameters/enabled")
_LOADED = Path("/sys/kernel/security/apparmor/profiles")
#: With a newer ABI, a profile denies operations that it does not list, such as message queues and
#: user namespaces, and older parsers reject the rules for them. AppArmor 2 has no ABI files.
_ABI = Path("/etc/apparmor.d/abi/3.0")

_log = logging.getLogger(__name__)


def set_up(setting: str, table: str) -> str:
    """Load the profiles. Return the name of the one for ordinary containers, or "" for none."""
    if setting == UNCONFINED:
        return ""
    if setting != DEFAULT:
        if _is_enabled():
            _run_parser()
        if setting not in _loaded_profiles():
            raise BackendError(
                f"{table} apparmor: the profile {setting} is not loaded. Load it with"
                f" `{_PARSER} --replace FILE`, or remove the setting"
            )
        return setting
    return DEFAULT_APPARMOR if _is_enabled() and _try_load() else ""


async def reload_if_removed(profile: str) -> None:
    """Load the profiles again after a tool such as aa-remove-unknown has removed them."""
    if profile and not {DEFAULT_APPARMOR, PERMISSIVE_APPARMOR} <= _loaded_profiles():
        await asyncio.to_thread(_try_load)


def problems(setting: object, table: str) -> list[Finding]:
    """Report why the profiles cannot be loaded, without loading them."""
    if setting == UNCONFINED or not _is_enabled():
        return []
    try:
        _run_parser("--skip-kernel-load")
        _LOADED.read_bytes()  # denied in a container that may not manage profiles
    except (BackendError, OSError) as error:
        install = "apt-get install --no-install-recommends --no-remove apparmor"
        disable = f'correct that error, or set apparmor = "{UNCONFINED}" under {table}'
        return [
            Finding(
                f"containers get no AppArmor profile: {error}",
                "they are less confined, and the host's profiles can apply to their programs",
                disable if host.find(_PARSER) else f"{install} && systemctl restart diegod-cell",
                hinders=False,
            )
        ]
    return []


def _is_enabled() -> bool:
    with suppress(OSError):
        return _ENABLED.read_text().startswith("Y") and _LOADED.exists()
    return False


def _loaded_profiles() -> set[str]:
    with suppress(OSError):
        return {line.rpartition(" ")[0] for line in _LOADED.read_text(errors="replace").split("\n")}
    return set()


def _try_load() -> bool:
    try:
        _run_parser()
    except BackendError as error:
        _log.warning("apparmor.load_failed: %s", error)
        return False
    return True


def _run_parser(*options: str) -> None:
    parser = host.find(_PARSER)
    if parser is None:
        raise BackendError(f"{_PARSER} is not in PATH")
    abi = f"abi <abi/{_ABI.name}>,\n" if _ABI.exists() else ""
    profiles = resources.files(__package__).joinpath("apparmor.profile").read_text()
    command = [parser, "--replace", "--skip-cache", "--quiet", *options]
    output_of(command, BackendError, given=abi + profiles, env=TOOL_ENVIRONMENT)
