"""The engine Valkey."""

from diegod.contracts.database import SampleStatements
from diegod.database_tools.layout import ADMISSION_PIPE, CONSOLE_ROLE, max_memory_mb
from diegod.database_tools.setting_rules import valkey_objection
from diegod.specs.databases.engine import ManagedEngine

_CLIENT = f"valkey-cli -e --user {CONSOLE_ROLE}"
#: Older tools have no pipe.
_ADMIT = f"test ! -p {ADMISSION_PIPE} || {_CLIENT} ping || {{ echo >{ADMISSION_PIPE}; sleep 0.5; }}"
_CONSOLE = ("sh", "-c", f'({_ADMIT}) </dev/null >/dev/null 2>&1; exec {_CLIENT} "$@"', "sh")

VALKEY = ManagedEngine(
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
    url="redis://{role}:{password}@{address}",
    console=_CONSOLE,
    console_password_variable="REDISCLI_AUTH",  # noqa: S106
    export_command=(*_CONSOLE, "--rdb", "-"),
    has_read_only_roles=True,
    setting_objection=valkey_objection,
    samples=SampleStatements(
        client='REDISCLI_AUTH=$PASSWORD xargs valkey-cli -e -h "$HOST" --user "$ROLE"',
        create="del numbers",
        write='eval "' + 2 * "redis.call('rpush', KEYS[1], NUMBER) " + '" 1 numbers',
        read="lrange numbers 0 -1",
        privileged=("acl setuser x on", "config set appendonly no", "shutdown"),
        session_client='REDISCLI_AUTH=$PASSWORD valkey-cli -h "$HOST" --user "$ROLE"',
    ),
)
