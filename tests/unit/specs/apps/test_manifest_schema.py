"""The published JSON Schema has the same keys as the reader, in every mapping."""

import json
import re
from pathlib import Path

from diegod.specs.apps.manifest import read_manifest
from diegod.specs.apps.manifest_keys import ManifestKeys

HERE = Path(__file__).parent
SCHEMA = json.loads((HERE.parents[3] / "docs/reference/manifest.schema.json").read_text())


def key_paths(schema, path=""):
    if "$ref" in schema:
        yield from key_paths(SCHEMA["definitions"][schema["$ref"].rpartition("/")[2]], path)
    if "items" in schema:
        yield from key_paths(schema["items"], path)
    for key, member in schema.get("properties", {}).items():
        yield f"{path}.{key}"
        yield from key_paths(member, f"{path}.{key}")


def test_the_schema_has_the_keys_of_the_reader(monkeypatch):
    known, finish = set(), ManifestKeys.finish

    def record(keys, **options):
        path = re.sub(r"^applications\.[^.]+|\[\d+\]", "", keys.path)
        known.update(f"{path}.{key}" for key in keys._known if key)
        finish(keys, **options)

    monkeypatch.setattr(ManifestKeys, "finish", record)
    for path in HERE.glob("manifest*.yml"):
        read_manifest(path.read_text())
    read_manifest("applications: [{processes: [{autoscale: {}}], services: [{name: a}]}]")
    assert known == set(key_paths(SCHEMA["definitions"]["application"]))
