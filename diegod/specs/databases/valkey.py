"""The engine Valkey."""

from diegod.database_tools.layout import ADMISSION_PIPE, CONSOLE_ROLE, max_memory_mb
from diegod.database_tools.setting_rules import valkey_objection
from diegod.specs.databases.credentials import URL_KEY
from diegod.specs.databases.engine import DatabaseEngine

_CLIENT = f"valkey-cli -e --user {CONSOLE_ROLE}"
#: Older tools have no pipe.
_ADMIT = f"test ! -p {ADMISSION_PIPE} || {_CLIENT} ping || {{ echo >{ADMISSION_PIPE}; sleep 0.5; }}"
_CONSOLE = ("sh", "-c", f'({_ADMIT}) </dev/null >/dev/null 2>&1; exec {_CLIENT} "$@"', "sh")

VALKEY = DatabaseEngine(
    name="valkey",
    other_names=("redis",),
    title="Valkey",
    major="8",
    memory_mb=192,
    memory_mb_min=48,
    data_mb_max=max_memory_mb,
    debian="13",
    packages=("valkey-server", "python3"),
    port=6379,
    variable="REDIS_URL",
    url_values=lambda address, role, password: {URL_KEY: f"redis://{role}:{password}@{address}"},
    console=_CONSOLE,
    console_password_variable="REDISCLI_AUTH",  # noqa: S106
    export_command=(*_CONSOLE, "--rdb", "-"),
    setting_objection=valkey_objection,
)
