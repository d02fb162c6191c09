"""Finds the paths in a command that a Dockerfile's image cannot have. Pure.

RUN and the base image can create any file, so a path that is in doubt counts as present.
"""

import posixpath
import re
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass

from diegod.builders.commands import simple_commands
from diegod.builders.dockerfile.instructions import Instruction, expand
from diegod.builders.dockerfile.stages import Stage, image_stages
from diegod.builders.go.packages import executable_name, main_packages
from diegod.contracts.builder import Source

#: Builds write to these directories.
BUILD_OUTPUT = re.compile(r"(.*/)?(dist|build|out|target|bin|release|publish)(/.*)?")
#: The working directory of these images is /. That of others is unknown.
_PLAIN_BASE = re.compile(r"(.*library/)?(scratch|alpine|debian|ubuntu|python|node|ruby)([:@].*)?")
_DIRECTORY_OPTIONS = ("cd", "--chdir", "--pythonpath", "--app-dir", "--prefix", "--workdir")
_RELATIVE_PATH = re.compile(r"(\./)?\w[\w./-]*")
_PATH = ("/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin")
_COPIES_MAX = 200  # it also bounds the recursion


@dataclass(frozen=True)
class _Step:
    instruction: Instruction
    words: list[str]  # with the variables expanded
    directory: str  # the working directory, or "" if it is unknown
    origin: Sequence[Stage]  # for COPY --from a stage: the stages up to that one


def image_command(stages: Sequence[Stage]) -> list[str]:
    """Return the words of the Dockerfile's own ENTRYPOINT and CMD, unless they lack a program."""
    last = {each.instruction.keyword: each.instruction.arguments for each in _steps(stages)}
    words = [*last.get("ENTRYPOINT", ()), *last.get("CMD", ())]
    return [] if words[-1:] == ["--"] else words


def absent_paths(
    stages: Sequence[Stage], context: Source, is_uploaded: Callable[[str], bool], command: str
) -> Iterator[str]:
    """Yield the paths and programs that the command needs, and that the image does not have."""
    steps = _steps(stages)
    if not (steps and (directory := steps[-1].directory)):
        return
    files = context.paths()
    directories = {x for path in files for x in _parents(path)}
    own = {_join(directory, word) for word in image_command(stages)}
    for path in _relative_paths(command, files, directories):
        is_source = (path in files or path in directories) and not BUILD_OUTPUT.fullmatch(path)
        search = _Search(is_uploaded, directories, own, is_built=not is_source)
        location = _join(directory, path)
        if location not in own and not search.may_have(stages, location):
            yield location
    sets_path = any("PATH" in "".join(x.words) for x in steps if x.instruction.keyword == "ENV")
    if _PLAIN_BASE.fullmatch(image_stages(stages)[0].base.name) and not sets_path:
        # Heroku has the executables of a Go app in PATH.
        built = {executable_name(context, each) for each in main_packages(context)}
        for name in sorted(built & {words[0] for words in simple_commands(command)}):
            search = _Search(is_uploaded, directories, own, is_built=True)
            if not any(search.may_have(stages, f"{each}/{name}") for each in _PATH):
                yield name


def _relative_paths(command: str, files: Collection[str], directories: set[str]) -> Iterator[str]:
    """Yield the programs with a directory, and the arguments that name a part of the source."""
    for written in simple_commands(command):
        words = [part for word in written for part in word.split("=", 1)]
        for before, word in zip(["", *words], words, strict=False):
            path = posixpath.normpath(word or ".")
            is_file = path in files and bool(before) and bool({".", "/"} & {*word})
            is_directory = before in _DIRECTORY_OPTIONS and path in directories
            is_program = not before and "/" in word
            if _RELATIVE_PATH.fullmatch(word) and (is_program or is_file or is_directory):
                yield path
        if {*words} & {*_DIRECTORY_OPTIONS}:  # later paths start elsewhere
            return


@dataclass
class _Search:
    is_uploaded: Callable[[str], bool]
    directories: Collection[str]  # of the context
    own: Collection[str]  # the paths that the image's own command names
    is_built: bool  # a compiler may create the path
    copies: int = 0

    def may_have(self, stages: Sequence[Stage], location: str) -> bool:
        has_source = False
        names = "|".join(map(re.escape, location.split("/")[-2:]))
        moves = re.compile(rf"\b(mv|cp|ln|rsync) [^;&|]*({names}|\*|\. )|\bgit clone\b|\btar |<<")
        for step in _steps(stages):
            if step.instruction.keyword == "RUN":
                text = " ".join(step.words)
                is_named = posixpath.basename(location) in text
                if moves.search(text) or (self.is_built and (has_source or is_named)):
                    return True
            elif step.instruction.keyword in ("COPY", "ADD"):
                has_source = has_source or bool(step.instruction.context_sources)
                if any(self._may_copy(step, each, location) for each in step.words[:-1]):
                    return True
        return False

    def _may_copy(self, step: _Step, source: str, location: str) -> bool:
        self.copies += 1
        destination = _join(step.directory, step.words[-1])
        is_placed = destination.startswith("/") and "$" not in step.words[-1]
        if not is_placed or self.copies > _COPIES_MAX or _is_in(destination, location):
            return True
        if not _is_in(location, destination):
            return False
        is_plain = re.fullmatch(r"[\w./@+-]+", source) and "--parents" not in step.instruction.flags
        if not is_plain or ".tar" in source or source.endswith(".tgz"):
            return True
        as_file = _join(destination, posixpath.basename(source))
        inner = _join("/", source, posixpath.relpath(location, destination))
        if step.instruction.context_sources:
            is_directory = _join("/", source)[1:] in self.directories
            return self.is_uploaded(inner[1:]) or (as_file == location and not is_directory)
        if as_file in self.own and posixpath.basename(source) == posixpath.basename(location):
            return as_file == location  # the source is that program, and not a directory
        return as_file == location or not step.origin or self.may_have(step.origin, inner)


def _steps(stages: Sequence[Stage]) -> list[_Step]:
    chain, steps = image_stages(stages), []
    directory = "/" if chain and _PLAIN_BASE.fullmatch(chain[0].base.name) else ""
    variables: dict[str, str] = {}
    for stage in chain:
        for each in stage.instructions:
            names = (name for word in each.words for name in re.findall(r"\$\{?(\w+)", word))
            values = dict.fromkeys(names, "$") | stage.variables | variables  # "$": unknown
            words = [expand(word, values) for word in each.arguments]
            if each.keyword == "ENV":
                variables.update(word.partition("=")[::2] for word in words if "=" in word)
            elif each.keyword == "WORKDIR" and words:
                directory = _join(directory, words[-1])
                directory = directory if directory[0] == "/" and "$" not in directory else ""
            uses = (use for use in stage.sources if use.line == each.line)
            number = max((x for use in uses for x in stage.references[use]), default=-1)
            steps.append(_Step(each, words, directory, stages[: number + 1]))
    return steps


def _join(*parts: str) -> str:
    return posixpath.normpath(posixpath.join(*parts))


def _is_in(path: str, directory: str) -> bool:
    return f"{path}/".startswith(f"{directory.rstrip('/')}/")


def _parents(path: str) -> Iterator[str]:
    while path := path.rpartition("/")[0]:
        yield path
