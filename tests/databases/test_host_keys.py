"""One known host key of an SFTP server is enough, as for `backup setup`."""

import getpass
import shutil
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from diegod.cli.db.repository_flags import DatabaseRepositoryFlags
from tests.images.packing import run
from tests.push.cache import CACHE

_WITH_SSHD_USER = """
mount -t tmpfs run /run; mkdir /run/sshd
echo 'sshd:x:65533:65534::/run/sshd:/bin/false' | cat /etc/passwd - >/run/passwd
mount --bind /run/passwd /etc/passwd
exec "$@"
"""


@pytest.mark.parametrize(("known", "learns"), [("host", True), ("client", False)])
def test_only_a_verified_server_adds_its_other_keys(tmp_path, known, learns):
    for name, kind in (("host", "ed25519"), ("other", "ecdsa"), ("client", "ed25519")):
        run("ssh-keygen", "-q", "-t", kind, "-N", "", "-f", str(tmp_path / name))
    sshd = [
        *("unshare", "--mount", "sh", "-ec", _WITH_SSHD_USER),
        *("sh", shutil.which("sshd") or CACHE.parent / "bin/sshd", "-ie", "-f", "/dev/null"),
        *("-h", tmp_path / "host", "-h", tmp_path / "other", "-oStrictModes=no"),
        *(f"-oAuthorizedKeysFile={tmp_path}/client.pub", "-oSubsystem=sftp internal-sftp"),
    ]

    def serve():
        with listener.accept()[0] as connection:
            subprocess.run(sshd, stdin=connection, stdout=connection, timeout=60, check=False)

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as pool:
        listener.settimeout(60)
        port, hosts = listener.getsockname()[1], tmp_path / "known_hosts"
        hosts.write_text(f"a,b,[127.0.0.1]:{port} " + (tmp_path / f"{known}.pub").read_text())
        served = pool.submit(serve)
        address = f"sftp://{getpass.getuser()}@127.0.0.1:{port}//srv"
        flags = DatabaseRepositoryFlags(
            address=address, ssh_key=tmp_path / "client", known_hosts=hosts
        )
        found = flags.repository({}).ssh_known_hosts
        served.result()
    assert ((tmp_path / "other.pub").read_text().split()[1] in found) == learns
