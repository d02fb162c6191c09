"""Redacts the fields that can contain passwords, for the role `reader`.

They are the fields that are marked as secret in the .proto files, and those that `_RULES` lists.
Marking those would also hide them from an operator's `show -o yaml`.
"""

import re
from collections.abc import Callable, Mapping
from typing import Any

from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message

from diegod.config.cluster_keys import is_secret
from diegod.database_tools.layout import TOOLS
from diegod.models.databases.servers import tool_command
from diegod.v1.options_pb2 import secret
from diegod.v1.record_pb2 import Setting

HIDDEN = "(hidden)"
#: `metric_tags` has diegod's own state beside the user's labels. Clients need it.
_OWN_TAGS = ("compose.", "diegod.database.", "diegod.git.", "app.public_port")
#: A failure text ends with the output of a container or of its check. It can also quote a URL.
_QUOTED = re.compile(
    r"(; last output: |exited with status -?\d+: )[^\n]*"
    r"|(https?://[^\s/:@]*:)[^\s/]*(?=@)"
)
_QUERY = re.compile(r"(https?://[^\s?]*\?)[^\s\"']*[^\s\"':,.]")


def without_secrets(message: Any) -> Any:
    """Redact a message in place, and return it.

    Names, such as those of environment variables, labels and programs, are retained.
    """
    for field, value in message.ListFields():
        if rule := _RULES.get(field.full_name):
            rule(message, field, value)
        elif field.GetOptions().Extensions[secret]:
            _hide(message, field, value)
        elif _is_map(field):
            for each in value.values():
                if isinstance(each, Message):
                    without_secrets(each)
        elif field.message_type is not None:
            for each in value if field.is_repeated else [value]:
                without_secrets(each)
        elif field.type == FieldDescriptor.TYPE_STRING:
            if field.is_repeated:
                value[:] = [*map(without_quoted_secrets, value)]
            else:
                setattr(message, field.name, without_quoted_secrets(value))
    return message


def without_quoted_secrets(text: str) -> str:
    """Hide a container's output in a text, and the password and the query of each URL."""
    return _QUERY.sub(rf"\1{HIDDEN}", _QUOTED.sub(rf"\1\2{HIDDEN}", text))


def hide_setting(row: Setting) -> Setting:
    """Redact the row in place if its key can hold credentials."""
    if is_secret(row.key):
        row.values[:] = [HIDDEN]
    return row


def _is_map(field: FieldDescriptor) -> bool:
    return field.message_type is not None and field.message_type.GetOptions().map_entry


def _hide(message: Any, field: FieldDescriptor, value: Any) -> None:
    if not _is_map(field):
        message.ClearField(field.name)
        return
    for key in [*value]:  # an assignment can move the entries of a protobuf map
        value[key] = HIDDEN if isinstance(value[key], str) else HIDDEN.encode()


def _text(message: Any, field: FieldDescriptor, value: str) -> None:
    setattr(message, field.name, HIDDEN)


def _arguments(message: Any, field: FieldDescriptor, value: Any) -> None:
    """A database's tools get no password as an argument."""
    if not "\0".join([message.path, *value]).startswith("\0".join(tool_command(""))):
        value[:] = [HIDDEN]


def _command(message: Any, field: FieldDescriptor, value: Any) -> None:
    value[1:] = [HIDDEN] * (len(value) > 1)


def _file_content(message: Any, field: FieldDescriptor, value: str) -> None:
    """Clients read the version of a database's tools from their files."""
    if not message.path.startswith(f"{TOOLS}/"):
        message.content = HIDDEN


def _labels(message: Any, field: FieldDescriptor, value: Any) -> None:
    value.update({key: HIDDEN for key in value if not key.startswith(_OWN_TAGS)})


def _custom_settings(message: Any, field: FieldDescriptor, value: Any) -> None:
    """Apps store their own values in PostgreSQL's settings, such as `app.jwt_secret`."""
    value.update({key: HIDDEN for key in value if "." in key})


def _warnings(message: Any, field: FieldDescriptor, value: Any) -> None:
    """A warning of a database's operation can quote its settings, or the output of its server."""
    for each in value:
        each.text = HIDDEN if each.level == each.WARNING else without_quoted_secrets(each.text)


def _url(message: Any, field: FieldDescriptor, value: str) -> None:
    """The path of a webhook is its password."""
    origin = re.match(r"(\w+://)(?:[^/?#]*@)?([^/?#]*)", value)
    setattr(message, field.name, f"{origin[1]}{origin[2]}/{HIDDEN}" if origin else HIDDEN)


def _query(message: Any, field: FieldDescriptor, value: str) -> None:
    path, mark, _ = value.partition("?")
    setattr(message, field.name, path + (mark and mark + HIDDEN))


_Rule = Callable[[Any, FieldDescriptor, Any], None]
_FIELDS: Mapping[_Rule, str] = {
    _hide: "TaskParameter.default_value PluginCheck.settings DatabaseOperation.details",
    _text: """
        AppConfig.release_command AppProcess.command AppSidecar.command AppSchedule.command
        BuildSteps.command TaskDefinition.annotation LrpDefinition.annotation Callback.annotation
        """,
    _arguments: "RunAction.args CommandCheck.args CommandBefore.args",
    _command: "StatusCheck.command ImageOutput.command",
    _file_content: "MountedFile.content",
    _labels: "TaskDefinition.metric_tags LrpDefinition.metric_tags",
    _custom_settings: "Database.settings DatabaseDefinition.settings",
    _warnings: "DatabaseOperation.messages",
    _url: "DownloadAction.from UploadAction.to TaskDefinition.completion_callback_url Callback.url",
    _query: "HttpCheck.path AppProcess.health_check_path AppProcess.readiness_check_path",
}
_RULES = {f"diegod.v1.{name}": rule for rule, names in _FIELDS.items() for name in names.split()}
