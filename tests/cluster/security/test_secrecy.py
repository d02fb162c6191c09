"""A secret reaches its container, and appears in no other output or file of the platform."""

import os
import stat
import threading
from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from hashlib import md5
from pathlib import Path

import pytest

from tests.cluster.roles import Processes, Site, new_site, write_settings
from tests.cluster.terminal import Terminal, new_terminal

pytestmark = [pytest.mark.long, pytest.mark.root]

SECRET = "kT9-a-secret-that-nobody-may-read"
FORMS = (SECRET.encode(), b64encode(SECRET.encode()).rstrip(b"="), SECRET.encode().hex().encode())
#: The flags that pass the secret to a container, as a variable and as a file.
GIVEN = ("--secret", "db/password=PASSWORD", "--secret", "db/password=/run/password")
DIGEST = md5(SECRET.encode()).hexdigest()
CHECKS = (
    'for it in "$PASSWORD" "$(cat /run/password)"; do '
    f'test "$(printf %s "$it" | md5sum)" = "{DIGEST}  -" || exit 1; done'
)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Site:
    """A site with encrypted stores, a cell with containers, and the most verbose logging."""
    site = new_site(new_terminal(tmp_path_factory.mktemp("secrecy") / "home"))
    for role in ("bbs", "brain", "cell"):
        site.add(role, f"{role}-1")
    site.issue("user", "alice", site.folder / "alice")
    key = site.folder / "store.key"
    key.write_text(os.urandom(32).hex())
    key.chmod(0o600)
    for node in site.nodes.values():
        sections = site.settings(node)
        sections["telemetry"]["log_level"] = "debug"
        if node.role == "bbs":
            sections["bbs.encryption"] = {"active_key": "k"}
            sections["bbs.encryption.keys.k"] = {"file": str(key)}
        if node.role == "cell":
            sections["cell"]["backends"] = ["runc"]
        write_settings(node, sections)
    site.init_stores()
    return site


@pytest.fixture(scope="module")
def processes(site: Site) -> Iterator[Processes]:
    processes = Processes(site)
    try:
        processes.start("bbs-1")
        processes.start("brain-1", "cell-1")
        yield processes
    finally:
        processes.end()


@contextmanager
def process_list(found: list[str]) -> Iterator[None]:
    """During the block, collect every command line on the host that contains the secret."""
    over = threading.Event()

    def look() -> None:
        while not over.wait(0.002):
            for each in Path("/proc").glob("[0-9]*/cmdline"):
                with suppress(OSError):
                    told = each.read_bytes()
                    found.extend(told.decode(errors="replace") for form in FORMS if form in told)

    looking = threading.Thread(target=look)
    looking.start()
    try:
        yield
    finally:
        over.set()
        looking.join()


def use_it(user: Terminal) -> None:
    done = user.run("task", "run", "--name", "job", *GIVEN, "--", "sh", "-c", CHECKS)
    assert done.status == 0, done.shown
    failing = ("--name", "fails", *GIVEN, "--", "/bin/no-such-program")
    assert user.run("task", "run", *failing).status == 127
    words = (*GIVEN, "--", "sh", "-c", "echo up; exec sleep 1000")
    user.run("lrp", "run", "web", *words).succeeded()
    user.run("lrp", "update", "web", "-e", "A=B").succeeded()
    user.run("exec", "web/0", "--", "true").succeeded()
    user.run("lrp", "rm", "-y", "web").succeeded()


def on_disk(folder: Path) -> list[str]:
    """Return the files that contain the secret. Skip mounts, which are tmpfs or a container's."""
    device, found = folder.stat().st_dev, []
    for path, folders, files in os.walk(folder):
        folders[:] = [each for each in folders if os.lstat(f"{path}/{each}").st_dev == device]
        for name in files:
            with suppress(OSError):
                file = Path(path, name)
                is_file = stat.S_ISREG(file.lstat().st_mode)
                if is_file and any(form in file.read_bytes() for form in FORMS):
                    found.append(str(file))
    return found


@pytest.mark.ci
@pytest.mark.timeout(400)
def test_a_secret_does_not_leak_into_output_or_files(site: Site, processes: Processes) -> None:
    user = site.user()
    shown: list[str] = []
    user.run("secret", "set", "db", "password=-", given=SECRET.encode()).succeeded()
    user.run("lrp", "run", "stays", *GIVEN, "--", "sleep", "1000").succeeded()
    with process_list(shown):
        use_it(user)
    assert shown == []
    for words in (
        ("secret", "ls"),
        ("secret", "show", "db"),
        ("secret", "history", "db"),
        ("task", "show", "job"),
        ("task", "ls"),
        ("lrp", "show", "stays"),
        ("lrp", "history", "stays"),
        ("events", "--from", "1"),
    ):
        for output in ("table", "json", "yaml"):
            done = user.run(*words, "-o", output)
            assert not any(form.decode() in done.out + done.err for form in FORMS), words
    for words in (("story", "job"), ("explain", "stays/0"), ("logs", "fails"), ("status",)):
        done = user.run(*words)
        assert not any(form.decode() in done.out + done.err for form in FORMS), words
    assert on_disk(site.folder) == []
    assert processes.stop("cell-1") == 0
    assert processes.stop("bbs-1") == 0
    assert on_disk(site.folder) == []
