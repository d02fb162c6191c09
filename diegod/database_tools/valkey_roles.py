"""Implements `roles.RolesModule` for Valkey."""

from collections.abc import Mapping
from hashlib import sha256

from diegod.database_tools.layout import CONSOLE_ROLE, READER_PREFIX
from diegod.database_tools.valkey_cli import call

#: Each start generates the configuration, so a rewritten one would be lost.
_CONSOLE = "~* +@all -config|rewrite"
#: Queue libraries list their workers, and check the eviction policy.
_WRITER = "~* +@all -@admin +client|list +client|unblock +config|get"
_READER = (
    "%R~* +@read +@connection +@transaction +@pubsub -publish -spublish +eval_ro +evalsha_ro "
    "+fcall_ro +info +time -@admin"
)


def access_rule(role: str, password: str) -> str:
    access = _READER if role.startswith(READER_PREFIX) else _WRITER
    access = _CONSOLE if role == CONSOLE_ROLE else access
    return f"{role} reset on #{sha256(password.encode()).hexdigest()} &* {access}"


def set_roles(passwords: Mapping[str, str]) -> None:
    for each in passwords.items():
        call("ACL", "SETUSER", *access_rule(*each).split())


def remove_role(role: str) -> None:
    call("ACL", "DELUSER", role)
