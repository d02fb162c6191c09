"""Selects the part of a Dockerfile that is built, and gives its image the commit. Pure."""

from collections.abc import Iterator
from dataclasses import dataclass

from diegod.builders.dockerfile.instructions import parse_instructions
from diegod.builders.staging import COMMIT_VARIABLE
from diegod.contracts.builder import BuildError, Source
from diegod.models.hints.invisible_characters import in_one_line


@dataclass(frozen=True)
class Recipe:
    path: str  # relative to the context
    text: str  # up to the end of the selected stage
    is_cut: bool = False  # the file has later stages

    def suffix(self, commit: str) -> str:
        """Return a last instruction that sets the commit's variable, and so affects no cache."""
        return f"ENV {COMMIT_VARIABLE}={commit}" if commit else ""

    def arguments(self, commit: str) -> dict[str, str]:
        """Return the commit as a build argument, if the file declares that."""
        return {COMMIT_VARIABLE: commit} if commit and COMMIT_VARIABLE in self.declared() else {}

    def declared(self) -> set[str]:
        """Return the names of the build arguments."""
        words = (x for y in parse_instructions(self.text) if y.keyword == "ARG" for x in y.words)
        return {each.partition("=")[0] for each in words}


def read_recipe(source: Source, path: str, target: str) -> Recipe:
    """A stage cannot use later ones, so the file is cut after `target`. Raises BuildError."""
    if (text := source.read_text(path)) is None:
        raise BuildError(f"{path} is not a file in the build's context")
    if not target:
        return Recipe(path, text)
    stages = [*_stages(text)]
    names = [name for name, _ in stages]
    if target.lower() not in names:
        known = in_one_line(", ".join(filter(None, names)), 200) or "none"
        raise BuildError(
            f"build.target: {path} has no stage {in_one_line(target, 60)}. It has: {known}"
        )
    for _, line in stages[names.index(target.lower()) + 1 :][:1]:
        return Recipe(path, "\n".join(text.split("\n")[: line - 1]), is_cut=True)
    return Recipe(path, text)


def _stages(text: str) -> Iterator[tuple[str, int]]:
    """Yield the name and the first line of each stage."""
    for each in parse_instructions(text):
        if each.keyword == "FROM":
            yield "".join(each.words[2:3]).lower(), each.line
