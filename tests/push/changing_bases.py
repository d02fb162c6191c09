"""Publishes new versions of the base images, which share no layer with earlier versions.

When Debian's image changes, Docker Hub rebuilds every layer of the images that are based on it.
"""

import gzip
import io
import json
import os
import shutil
import tarfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from hashlib import sha256
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

from tests.images.registry import Registry
from tests.push.base_images import image_source
from tests.push.image_parts import LAYOUT

#: The compressed and the unpacked size of python:3.13 for amd64, from docker-library/repo-info.
PYTHON_BYTES = (414_000_000, 1_110_000_000)

_OCI = "application/vnd.oci.image"
_STATUS = "var/lib/dpkg/status"
_PACKAGE = (
    "Package: base-version\nStatus: install ok installed\nMaintainer: nobody\n"
    "Architecture: all\nVersion: {}\nDescription: differs in each version of the image\n\n"
)


@dataclass
class ChangingBase:
    """`sizes` has the compressed and the unpacked bytes, to which a layer of filler adds up."""

    mirror: Registry
    name: str
    sizes: tuple[int, int] | None = None
    version: int = 0
    _published: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        tag = image_source(self.name).rpartition(":")[2]
        entries = json.loads((LAYOUT / "index.json").read_text())["manifests"]
        [entry] = (each for each in entries if tag in each["annotations"].values())
        manifest = json.loads(_blob(entry))
        self._config = json.loads(_blob(manifest["config"]))
        self._config.pop("history", None)
        self._layers = [_blob(each) for each in manifest["layers"]]
        with tarfile.open(fileobj=io.BytesIO(self._layers[0])) as system:
            status = next(each for each in system if each.name.endswith(_STATUS))
            self._status = (system.extractfile(status) or io.BytesIO()).read()
        if self.sizes:
            random_bytes = self.sizes[0] - sum(map(len, self._layers))
            file_bytes = self.sizes[1] - sum(len(gzip.decompress(each)) for each in self._layers)
            files = {"random": os.urandom(random_bytes), "zeros": bytes(file_bytes - random_bytes)}
            layer, diff_id = _layer(files)
            self._layers.append(layer)
            self._config["rootfs"]["diff_ids"].append(diff_id)

    def publish(self) -> None:
        """Move the tag to a new version, and delete the previous version from the registry."""
        for digest in self._published:
            name = digest.removeprefix("sha256:")
            blobs = self.mirror.log.with_name("data") / "docker/registry/v2/blobs/sha256"
            shutil.rmtree(blobs / name[:2] / name)
        self._published.clear()
        self.version += 1
        top, diff_id = _layer({_STATUS: self._status + _PACKAGE.format(self.version).encode()})
        rootfs = {"type": "layers", "diff_ids": [*self._config["rootfs"]["diff_ids"], diff_id]}
        config = json.dumps(self._config | {"rootfs": rootfs}).encode()
        time = self.version.to_bytes(4, "little")  # a field of the gzip header
        layers = (each[:4] + time + each[8:] for each in (*self._layers, top))
        manifest = {
            "schemaVersion": 2,
            "mediaType": f"{_OCI}.manifest.v1+json",
            "config": self._upload(config, "config.v1+json"),
            "layers": [self._upload(each, "layer.v1.tar+gzip") for each in layers],
        }
        url = f"{self._url}/manifests/{self.name.partition(':')[2]}"
        _send("PUT", url, json.dumps(manifest).encode(), f"{_OCI}.manifest.v1+json")

    @property
    def _url(self) -> str:
        return f"http://{self.mirror.address}/v2/library/{self.name.partition(':')[0]}"

    def _upload(self, content: bytes, kind: str) -> dict[str, Any]:
        digest = f"sha256:{sha256(content).hexdigest()}"
        location = _send("POST", f"{self._url}/blobs/uploads/", b"")
        _send("PUT", f"{location}&digest={digest}", content)
        self._published.append(digest)
        return {"mediaType": f"{_OCI}.{kind}", "digest": digest, "size": len(content)}


def _send(method: str, url: str, body: bytes, kind: str = "application/octet-stream") -> str:
    with urlopen(Request(url, body, {"Content-Type": kind}, method=method), timeout=300) as reply:
        return str(reply.headers["Location"])


def _blob(entry: Mapping[str, str]) -> bytes:
    return Path(LAYOUT, "blobs", *entry["digest"].split(":")).read_bytes()


def _layer(files: Mapping[str, bytes]) -> tuple[bytes, str]:
    """Return a compressed layer, and the digest of its archive."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
    data = archive.getbuffer()
    return gzip.compress(data, 1), f"sha256:{sha256(data).hexdigest()}"
