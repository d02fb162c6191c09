"""MinIO and OpenSSH, as the LRP `store` in the domain of the databases."""

import shutil
from contextlib import contextmanager
from pathlib import Path
from uuid import uuid4

from tests.images.packing import run
from tests.push.cache import run_once
from tests.push.database_packages import BASE_IMAGE
from tests.push.image_parts import install_from_conda_forge
from tests.push.packages import PACKAGES

S3_SECRET = "s3cr3t/of+the=bucket"
#: Real servers allow 1,024.
SFTP_OPEN_FILES = 48
_PREFIX = PACKAGES / "repository-servers"
_PROXY = Path(__file__).with_name("faulty_proxy.py")
_MINIO = f"""
mkdir -p /store/bucket /certs /faults; cp /keys/* /certs
export MINIO_ROOT_USER=tester MINIO_ROOT_PASSWORD={S3_SECRET} MINIO_UPDATE=off MINIO_BROWSER=off
minio="{_PREFIX}/bin/minio server --quiet /store"
test -e /keys/{_PROXY.name} || exec $minio --address :9000 --certs-dir /certs
$minio --address :9001 & exec python /keys/{_PROXY.name}
"""
_SSHD = f"""
echo 'sshd:*:900:900::/:/bin/false\ntester:*:901:901::/store:/bin/sh' >>/etc/passwd
mkdir -p /var/empty; chown 901 /store; install -m 600 /keys/host /host
ulimit -n {SFTP_OPEN_FILES}
exec {_PREFIX}/bin/sshd -De -f /dev/null -p 9000 -h /host -o AuthorizedKeysFile=/keys/client.pub \
    -o StrictModes=no -o PerSourcePenalties=no -o PidFile=none "$@"
"""
_PLAIN_SFTP = "set -- -o 'Subsystem=sftp internal-sftp'"
SFTP_IDLE_S = 7
#: It closes idle sessions, and receives at most 3 MB in a second.
_SLOW_SFTP = f"""
cat >/slow <<'END'
perl -e 'while ($n = sysread STDIN, $b, 65536) {{
    syswrite STDOUT, $b; select $u, $u, $u, $n / 3e6 }}' |
    {_PREFIX}/libexec/sftp-server
END
set -- -o 'Subsystem=sftp /bin/sh /slow' -o 'ChannelTimeout=session*={SFTP_IDLE_S}s'
"""


def _install(*packages):
    shutil.rmtree(_PREFIX, ignore_errors=True)
    install_from_conda_forge(_PREFIX, *packages)


@contextmanager
def repository_server(cluster, kind, directory, *, with_faults=False):
    """Run a repository server. Yield its flags, and wrong flags with their expected errors."""
    run_once(_install, "minio-server", "openssh")
    script, files, flags, wrong = (_s3 if kind == "s3" else _sftp)(directory)
    image = BASE_IMAGE
    if kind == "sftp":
        script = (_SLOW_SFTP if with_faults else _PLAIN_SFTP) + script
    elif with_faults:
        shutil.copy(_PROXY, directory)
        image, files = "python:3.13", (*files, _PROXY.name)
    volume = f"store-{uuid4().hex}"
    cluster.run("volume", "create", volume, "--cell", "cell-1")
    try:
        cluster.run(
            *("lrp", "run", "store", "--image", image, "-m", "512", "--port", "9000"),
            *("--check", "tcp:9000", "--min-healthy", "200ms", "-v", f"{volume}:/store"),
            *(f"--file={directory / name}:/keys/{name}" for name in files),
            *("-v", f"{PACKAGES}:{PACKAGES}:ro", "--", "sh", "-ec", script),
        )
        yield flags, wrong
    finally:
        cluster.run("lrp", "rm", "store")
        cluster.run("volume", "rm", volume, "-y")


def _s3(directory):
    for name in ("other", "public"):
        run(
            *("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=store"),
            *("-addext", "subjectAltName=DNS:store", "-keyout", f"{directory}/private.key"),
            *("-out", f"{directory}/{name}.crt"),
        )
    for name, key in (("right", S3_SECRET), ("wrong", f"{S3_SECRET}2")):
        (directory / name).write_text(f"AWS_ACCESS_KEY_ID=tester\nAWS_SECRET_ACCESS_KEY={key}\n")
    flags = [
        "--repository=s3:https://store:9000/bucket/databases",
        *(f"--env-file={directory}/right", f"--cacert={directory}/public.crt"),
    ]
    wrong = {
        f"--env-file={directory}/wrong": "SignatureDoesNotMatch",
        f"--cacert={directory}/other.crt": "certificate",
    }
    return _MINIO, ("private.key", "public.crt"), flags, wrong


def _sftp(directory):
    for name, kind in (("host", "ecdsa"), ("other", "ecdsa"), ("client", "ed25519")):
        run("ssh-keygen", "-q", "-t", kind, "-N", "", "-f", str(directory / name))
        key = (directory / f"{name}.pub").read_text()
        (directory / f"{name}.known").write_text(f"[store]:9000 {key}")
    run("ssh-keygen", "-H", "-f", f"{directory}/host.known")  # Debian's ssh hashes the names
    flags = [
        "--repository=sftp://tester@store:9000//store/databases",
        *(f"--ssh-key={directory}/client", f"--known-hosts={directory}/host.known"),
    ]
    wrong = {
        f"--ssh-key={directory}/host": "authentication failed",
        f"--known-hosts={directory}/other.known": "known hosts failure",
    }
    return _SSHD, ("host", "client.pub"), flags, wrong
