"""Compares the image of a cached build with that of a clean one."""

import io
import tarfile
import zipfile
from collections.abc import Mapping
from dataclasses import dataclass

from tests.push.cluster import PushCluster

Files = Mapping[str, str | bytes]
#: The tools record times in these files, or leave them in the source when they build a package.
_RECORDS = (
    r"\.modules\.yaml$|\.pnpm-workspace-state|install-state\.gz$|\.yarn-state\.yml$|\.pyc$"
    r"|\.dist-info/(RECORD|uv_cache\.json)$|/target/.*(\.jar|\.lst|\.properties)$"
)
_LIST_FILES = (
    "find /app /workspace /opt/venv /opt/bundle ! -type d -printf '%m %p %l\\n' "
    f"-type f -exec cksum {{}} + 2>/dev/null | grep -Ev '{_RECORDS.replace('$', ' ?$')}'"
)


def archive(name: str, files: Mapping[str, str]) -> dict[str, bytes]:
    """Return a zip or tar archive with these files, as one entry of `Files`."""
    buffer = io.BytesIO()
    if name.endswith((".zip", ".whl", ".jar")):
        with zipfile.ZipFile(buffer, "w") as packed:
            for path, text in files.items():
                packed.writestr(path, text)
    else:
        with tarfile.open(fileobj=buffer, mode="w:gz") as packed:
            for path, text in files.items():
                member = tarfile.TarInfo(path)
                member.size = len(text)
                packed.addfile(member, io.BytesIO(text.encode()))
    return {name: buffer.getvalue()}


@dataclass(frozen=True)
class Comparison:
    """An app without instances. Its `probe` prints "KIND first" or "KIND later" for each kind."""

    cluster: PushCluster
    app: str
    probe: str
    member: str = ""

    def write(self, files: Files) -> None:
        for name, content in files.items():
            path = self.cluster.sources / self.app / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content.encode() if isinstance(content, str) else content)

    def push(self, *flags: str):
        directory = str(self.cluster.sources / self.app / self.member)
        options = ("--name", self.app, "-n", "0", "--no-release-command", *flags)
        return self.cluster.dev.run("push", directory, *options, timeout_s=600)

    def describe(self) -> set[str]:
        script = f"{self.probe} 2>&1; {_LIST_FILES}"
        return {*self.cluster.run("app", "run", self.app, "--", script).out.splitlines()}

    def check(self, kinds: Mapping[str, Files], *flags: str, reusing: str = "") -> None:
        """Build the files of all kinds. Then replace "first" in one kind after the other.

        After a change of the kind `reusing`, the build must reuse the dependencies.
        """
        for files in kinds.values():
            self.write(_rendered(files, "first"))
        self.push(*flags).succeeded()
        differences = {}
        for kind, files in kinds.items():
            self.write(_rendered(files, "later"))
            log, cached = self.push().succeeded().err, self.describe()
            assert kind != reusing or "Reusing" in log, log
            self.push("--no-cache").succeeded()
            clean = self.describe()
            assert f"{kind} later" in clean, sorted(each for each in clean if "/" not in each)
            if cached != clean:
                differences[kind] = sorted(cached ^ clean)[:10]
        assert not differences, differences


def _rendered(files, word: str) -> Files:
    """A mapping in place of a file's text has the files of an archive."""
    rendered = {}
    for name, content in files.items():
        if isinstance(content, str):
            rendered[name] = content.replace("first", word)
        else:
            rendered |= archive(name, _rendered(content, word))
    return rendered
