"""Members of two releases must write the same bytes, and the older writes unknown fields last."""

import ast
import re
import subprocess

import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorProto

from diegod.internal.v1 import command_pb2
from diegod.v1 import app_pb2, definition_pb2, record_pb2
from tests.packages.releases import PREVIOUS_RELEASE
from tests.repo import tree


def released(module):
    path = module.DESCRIPTOR.name.removesuffix(".proto") + "_pb2.py"
    command = ["git", "show", f"{PREVIOUS_RELEASE}:{path}"]
    shown = subprocess.run(command, cwd=tree.ROOT, capture_output=True, text=True, check=False)
    if shown.returncode:
        pytest.skip(f"needs the commit {PREVIOUS_RELEASE}: run git fetch --unshallow")
    (literal,) = re.findall(r"AddSerializedFile\((b'.*')\)", shown.stdout)
    return FileDescriptorProto.FromString(ast.literal_eval(literal))


def misplaced_fields(messages_before, messages_now):
    for before in messages_before:
        if before.name == "Command":  # only its proposer encodes it
            continue
        now = messages_now[before.name]
        numbers = {field.number for field in before.field}
        for field in now.fields:
            if field.number not in numbers and field.number < max(numbers, default=0):
                yield field.full_name
        yield from misplaced_fields(before.nested_type, now.nested_types_by_name)


@pytest.mark.parametrize("module", [app_pb2, command_pb2, definition_pb2, record_pb2])
def test_a_new_field_of_a_stored_message_has_a_higher_number_than_the_released_ones(module):
    now = module.DESCRIPTOR.message_types_by_name
    assert list(misplaced_fields(released(module).message_type, now)) == []
