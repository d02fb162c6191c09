"""The format of a file layer: uploaded files that the workloads of one domain can mount.

A layer is stored and replicated like an imported image, and is named by the digest of its manifest.
Each blob is a header line with the domain, followed by the next part of one uncompressed tar
archive. Every digest therefore covers the domain, and no tool can unpack a blob as an image layer.
"""

import json
from collections.abc import Iterator, Sequence
from hashlib import sha256

from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition

MEDIA_TYPE = "application/vnd.diegod.files.v1"
CONFIG = b"{}"
#: Cells of every release store and copy a manifest with this many blobs, and no more.
BLOBS_MAX = 512
#: The name of the top directory in the archive.
ROOT = "."
#: An unused layer is retained for this long, because the definition that uses it is stored later.
UNUSED_RETAINED_S = 3600
#: Starts the line of a container's story that lists skipped changes. `up` repeats that line.
NOT_APPLIED = "local changes were not applied"
#: Files that mark their directory as a database: PostgreSQL, MySQL, MariaDB, MongoDB, LevelDB and
#: RocksDB, Elasticsearch, and Redis. A mix of files from two copies would corrupt it.
DATABASE_MARKERS = frozenset(
    {
        *("PG_VERSION", "ibdata1", "aria_log_control", "WiredTiger", "CURRENT", "node.lock"),
        "appendonly.aof.manifest",
    }
)


def header(domain: str) -> bytes:
    return f"{MEDIA_TYPE} {json.dumps(domain)}\n".encode()


def manifest(blobs: Sequence[tuple[str, int]]) -> bytes:
    """Encode the manifest of a layer. `blobs` has the digest and the size of each blob."""
    config = {
        "mediaType": "application/vnd.oci.empty.v1+json",
        "digest": f"sha256:{sha256(CONFIG).hexdigest()}",
        "size": len(CONFIG),
    }
    fields = {
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "artifactType": MEDIA_TYPE,
        "config": config,
        "layers": [{"mediaType": MEDIA_TYPE, "digest": each, "size": size} for each, size in blobs],
    }
    return json.dumps(fields, separators=(",", ":")).encode()


def layer_references(definition: TaskDefinition | LrpDefinition) -> Iterator[tuple[str, str]]:
    """Yield the field path and the digest of each layer that a definition uses."""
    for number, mount in enumerate(definition.volume_mounts):
        if mount.layer:
            yield f"volume_mounts[{number}].layer", mount.layer
        if mount.seed_layer:
            yield f"volume_mounts[{number}].seed_layer", mount.seed_layer
