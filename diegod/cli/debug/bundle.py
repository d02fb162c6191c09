"""The contents of a debug bundle, and its archive. All text is redacted before it is written."""

import io
import tarfile
from dataclasses import dataclass, field
from typing import BinaryIO

from diegod.cli.debug.redaction import redact_text
from diegod.cli.remote.shell import ProcessOutput


@dataclass
class DebugBundle:
    files: dict[str, str] = field(default_factory=dict)
    literals: set[str] = field(default_factory=set)  # values of settings that no file may contain
    missing: list[str] = field(default_factory=list)  # what could not be collected, and why

    def add_output(self, name: str, command: str, output: ProcessOutput) -> None:
        """Append to a file. The output of a command that failed is also useful."""
        status = f"(exit status {output.status})\n" if output.status else ""
        text = f"$ {command}\n{output.stdout}{output.stderr}{status}\n"
        self.files[name] = self.files.get(name, "") + text

    def write(self, target: BinaryIO, directory: str, now: float) -> None:
        missing = {"missing.txt": "\n".join([*self.missing, ""])} if self.missing else {}
        with tarfile.open(fileobj=target, mode="w:gz") as archive:
            for name, text in sorted((self.files | missing).items()):
                content = redact_text(text, self.literals).encode(errors="replace")
                entry = tarfile.TarInfo(f"{directory}/{name}")
                entry.size, entry.mtime, entry.mode = len(content), int(now), 0o600
                archive.addfile(entry, io.BytesIO(content))
