"""Lists the public interfaces of the importable diegod: commands, Python names and the gRPC API.

This module also runs with the code of each release, so it uses only what all of them have.
"""

import inspect
import json
import pkgutil
from dataclasses import fields, is_dataclass
from enum import EnumType
from importlib import import_module
from importlib.util import find_spec
from unittest.mock import Mock

from google.protobuf.descriptor_pb2 import FileDescriptorProto
from typer import Context
from typer.main import get_command

PACKAGES = ("client", "contracts", "plugins", "testing", "backends", "sdk")


def current():
    """Return each public name with its parameters. A name that cannot be called has none."""
    return dict(sorted({**dict(_commands()), **dict(_python_names()), **dict(_grpc())}.items()))


def incompatibilities(released, now):
    for name, old in released.items():
        new = now.get(name)
        if new is None:
            yield f"{name} is missing"
        elif old and not new:
            yield f"{name} cannot be called any more"
        elif old:
            if new["ordered"][: len(old["ordered"])] != old["ordered"]:
                yield f"{name} has changed its positional parameters"
            for each in sorted({*old["named"]} - {*new["named"]}):
                yield f"{name} no longer accepts {each}"
            for each in sorted({*new["required"]} - {*old["required"]}):
                yield f"{name} now requires {each}"


def _commands():
    cli = import_module("diegod.cli.app")
    root = Context(get_command(cli.app), info_name="diegod")
    return command_tree(root, "diegod")


def _flags(option):
    return [*sorted(option.opts, key=len, reverse=True), *option.secondary_opts]


def command_tree(context, path):
    command = context.command
    options = [each for each in command.params if each.param_type_name == "option"]
    flags = [
        flag if each.is_flag or each.count else f"{flag} VALUE"
        for each in options
        for flag in _flags(each)
    ]
    arguments = [each for each in command.params if each.required and each not in options]
    required = [_flags(each)[0] for each in options if each.required]
    required += [f"argument {number + 1}" for number in range(len(arguments))]
    yield path, {"ordered": [], "named": sorted(flags), "required": required}
    if hasattr(command, "list_commands"):
        for name in command.list_commands(context):
            inner = Context(command.get_command(context, name), context, name)
            yield from command_tree(inner, f"{path} {name}")


def _modules_of(package):
    found = pkgutil.iter_modules(import_module(package).__path__, f"{package}.")
    return [import_module(each.name) for each in found]


def _python_names():
    packages = [f"diegod.{name}" for name in PACKAGES if find_spec(f"diegod.{name}")]
    for module in (*map(import_module, packages), *_modules_of("diegod.contracts")):
        for name in getattr(module, "__all__", None) or _defined_in(module):
            yield from python_tree(getattr(module, name), f"{module.__name__}.{name}")
    client = import_module("diegod.client").Client.over(Mock())
    for name, part in vars(client).items():
        if not name.startswith("_") and type(part).__module__.startswith("diegod"):
            yield from _members(type(part), f"diegod.client.Client.{name}")


def _defined_in(module):
    for name, value in vars(module).items():
        if not name.startswith("_") and getattr(value, "__module__", "") == module.__name__:
            yield name


def python_tree(value, path):
    yield path, _parameters(value)
    if inspect.isclass(value):
        yield from _members(value, path)


def _members(value, path):
    own = (base for base in value.__mro__ if base.__module__.startswith("diegod"))
    names = {name for base in own for name in vars(base)}
    names |= {each.name for each in fields(value)} if is_dataclass(value) else set()
    for name in names:
        if not name.startswith(("_", "test_")):
            yield f"{path}.{name}", _parameters(getattr(value, name, None))


def _parameters(value):
    if isinstance(value, EnumType):  # its signature depends on Python's version
        return {}
    try:
        found = inspect.signature(value).parameters.values()
    except (TypeError, ValueError):
        return {}
    single = [each for each in found if each.kind not in (each.VAR_POSITIONAL, each.VAR_KEYWORD)]
    return {
        "ordered": [each.name for each in single if each.kind != each.KEYWORD_ONLY],
        "named": [each.name if each in single else each.kind.description for each in found],
        "required": [each.name for each in single if each.default is each.empty],
    }


def _grpc():
    for module in _modules_of("diegod.v1"):
        file = FileDescriptorProto.FromString(module.DESCRIPTOR.serialized_pb)
        yield from _grpc_types(file.package, file.message_type, file.enum_type)
        for service in file.service:
            for each in service.method:
                request = "stream " * each.client_streaming + each.input_type
                reply = "stream " * each.server_streaming + each.output_type
                yield f"rpc {service.name}/{each.name}({request}) returns ({reply})", {}


def _grpc_types(path, messages, enums):
    for enum in enums:
        for each in enum.value:
            yield f"{path}.{enum.name}.{each.name} = {each.number}", {}
    for message in messages:
        inner = f"{path}.{message.name}"
        yield from _grpc_types(inner, message.nested_type, message.enum_type)
        for each in message.field:
            kind = each.type_name or each.Type.Name(each.type)
            repeated = "repeated " * (each.label == each.LABEL_REPEATED)
            yield f"{inner}.{each.name} = {each.number} ({repeated}{kind})", {}


if __name__ == "__main__":
    print(json.dumps(current()))
