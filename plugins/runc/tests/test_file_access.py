"""Files are copied into a container with its process's permissions, not the agent's."""

import io
import os
import tarfile
from pathlib import Path

import pytest
from diegod.cellruntime.container_access.files import start_archiver
from diegod.contracts.backend import ContainerOptions, Mount
from diegod.contracts.exec import StandardStreams
from diegod.oci.file_access import capability_mask
from diegod.testing.backend_bench import WITNESS, Bench
from diegod.v1.container_pb2 import FileTransfer

pytestmark = pytest.mark.root

WRITTEN = (0, "")
DENIED = (1, "permission denied")


def archive() -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        tar.addfile(tarfile.TarInfo("new"))
    return packed.getvalue()


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        pytest.param({}, WRITTEN, id="root"),
        pytest.param({"user_namespace": True}, WRITTEN, id="user-namespace"),
        pytest.param({"drop_capabilities": ["DAC_OVERRIDE"]}, DENIED, id="less-than-root"),
    ],
)
async def test_file_transfer_has_the_permissions_of_the_main_process(
    bench: Bench, tmp_path: Path, options: dict[str, object], expected: tuple[int, str]
) -> None:
    shared, stdin_file, stdout_file = (tmp_path / name for name in ("shared", "given", "said"))
    shared.mkdir(mode=0o755)
    os.chown(shared, 33, 33)
    stdin_file.write_bytes(archive())
    agent = await bench.agent()
    mounts = (Mount("/shared", shared),)
    spec = bench.spec(*WITNESS, options=ContainerOptions(mounts=mounts, **options))
    await bench.start(agent, spec)
    files = await agent.open_files(spec.handle)
    with stdin_file.open("rb") as stdin, stdout_file.open("wb") as out:
        streams = StandardStreams(stdin.fileno(), out.fileno(), out.fileno())
        archiver = await start_archiver(files, FileTransfer(path="/shared", write=True), streams)
        status = await archiver.wait()
    assert (status, stdout_file.read_text().strip().rpartition(": ")[2]) == expected
    if expected == WRITTEN:
        written = (shared / "new").stat()
        assert (written.st_uid, written.st_gid) == (0, 0)


def test_capability_mask_uses_the_kernels_bit_numbers() -> None:
    assert capability_mask(["CAP_CHOWN", "CAP_SETFCAP"]) == 1 << 0 | 1 << 31
