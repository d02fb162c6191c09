"""pip installs later releases of our libraries than the lock has: they may import more."""

import subprocess
import sys

import pytest

#: As if the library itself began with this line.
_LATER_RELEASE = """
import sys

class Finder:
    def find_spec(self, name, path, target=None):
        if name == {library!r}:
            exec({line!r}, globals())

sys.meta_path.insert(0, Finder())
import diegod.process.light_libraries
import {module}
assert asked is {module}.{name}
"""


@pytest.mark.parametrize(
    ("library", "module", "name"),
    [
        ("grpc.aio", "typing_extensions", "TypeIs"),  # grpcio 1.86
        (
            "google.protobuf.internal.builder",
            "google.protobuf.internal.python_message",
            "GeneratedProtocolMessageType",
        ),
    ],
)
def test_a_library_gets_what_its_stand_in_does_not_have(library, module, name):
    line = f"from {module} import {name} as asked"
    program = _LATER_RELEASE.format(library=library, line=line, module=module, name=name)
    ended = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert ended.returncode == 0, ended.stderr
