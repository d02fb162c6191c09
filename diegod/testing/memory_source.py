"""A source directory in memory, for tests of builders."""

from collections.abc import Collection, Mapping

from diegod.contracts.builder import BuildError


class MemorySource:
    """Implements `diegod.contracts.builder.Source`. `files` has the content of each path."""

    def __init__(self, files: Mapping[str, str | bytes]) -> None:
        self._files = dict(files)

    def paths(self) -> Collection[str]:
        return self._files.keys()

    def read_text(self, path: str) -> str | None:
        content = self._files.get(path)
        if content is None:
            return None
        try:
            text = content.decode() if isinstance(content, bytes) else content
        except UnicodeDecodeError:
            raise BuildError(f"{path} is not a text file. Save it as UTF-8") from None
        return text.removeprefix("\ufeff").replace("\r\n", "\n")
