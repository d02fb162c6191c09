"""The start of the bundle, which a container has in place of this package's `__init__.py`.

`specs.databases.tool_bundle` appends a call of `install`. All modules can then be imported and run
by their usual names.
"""

import binascii
import json
import sys
import zlib
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import spec_from_file_location

_SOURCE_BY_PATH: dict[str, str] = {}


class _BundleImporter(SourceFileLoader):
    @classmethod
    def find_spec(cls, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        stem = "/" + name.replace(".", "/")
        for file in (f"{stem}.py", f"{stem}/__init__.py"):
            if file in _SOURCE_BY_PATH:
                return spec_from_file_location(name, file, loader=cls(name, file))
        return None

    def get_data(self, path: str) -> bytes:
        return _SOURCE_BY_PATH[path].encode()


def install(packed: str) -> None:
    _SOURCE_BY_PATH.update(json.loads(zlib.decompress(binascii.a2b_base64(packed))))
    sys.meta_path.insert(0, _BundleImporter)
