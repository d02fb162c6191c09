"""Renders the action tree as a shell script: `runner.sh` followed by one function per action.

Pure. Every value from a definition is quoted, so the shell treats it as text.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from importlib.resources import files
from shlex import quote

from diegod.cellruntime.core.image_config import ImageConfig
from diegod.cellruntime.core.image_defaults import argv
from diegod.contracts.backend import DEFAULT_PATH
from diegod.models.definitions.actions import child_actions, kind_of, text_of
from diegod.v1.definition_pb2 import Action, DownloadAction, RunAction

#: The first lines, before any assignment. bash adds these three variables itself. `given` is
#: exported if the container has a variable of that name, and may be too large for an environment.
_SAVE_ENVIRONMENT = "export -n OLDPWD PWD SHLVL\ngiven=$(export -p)\nexport -n given"
_NAME_CHARS_MAX = 60


@dataclass(frozen=True)
class Download:
    """The result of a download: the file's format, or the error message."""

    format: str = ""
    failure: str = ""


@dataclass(frozen=True)
class ScriptSettings:
    """The inputs of the script other than the actions."""

    here: str  # the directory with the pipes and the files
    box: str  # the path of busybox; if empty, commands are found in PATH
    bash: str  # the bash that runs the script
    stop_signal: str
    stop_timeout_s: float
    image: ImageConfig
    user: str  # the container's user; the script must switch to any other user
    of_files: str  # the owner of downloads that specify no user
    has_terminal: bool
    copied: Mapping[str, str] = field(default_factory=dict)  # from `shell_variables.copies`
    keep_home: bool = False  # HOME is set explicitly, so it does not follow a program's user


@dataclass
class ActionScript:
    text: str
    pipes: list[str]  # the named pipes that signal when actions finish


def downloads_of(action: Action) -> list[tuple[DownloadAction, bool]]:
    """Return the downloads in tree order, each with whether it is allowed to fail."""
    return [*_downloads_of(action, may_fail=False)]


def _downloads_of(action: Action, *, may_fail: bool) -> Iterator[tuple[DownloadAction, bool]]:
    if kind_of(action) == "download":
        yield action.download, may_fail
    for _, held in child_actions(action):
        yield from _downloads_of(held, may_fail=may_fail or kind_of(action) == "try")


def script(
    action: Action, names: Mapping[str, str], downloads: Sequence[Download], around: ScriptSettings
) -> ActionScript:
    """Render the script.

    `names` maps action paths to the names used in messages. Other actions are named after their
    operation.
    """
    return _Writer(names, downloads, around).whole(action)


class _Writer:
    def __init__(
        self, names: Mapping[str, str], downloads: Sequence[Download], around: ScriptSettings
    ) -> None:
        self._named = names
        self._downloads = enumerate(downloads)
        self._around = around
        self._functions: list[str] = []
        self._names: list[str] = []
        self._pipes: list[str] = []
        self._uploads = 0

    def whole(self, action: Action) -> ActionScript:
        around = self._around
        runner = files("diegod.cellruntime.actions").joinpath("runner.sh").read_text("utf-8")
        begin = self._write(action, "action")
        # The runner cannot catch KILL, so it cannot forward it.
        kills = around.stop_signal == "KILL"
        settings = {
            "here": around.here,
            "box": around.box,
            "bash": around.bash,
            "stop": "TERM" if kills else around.stop_signal,
            "grace": "0" if kills else f"{around.stop_timeout_s:g}",
            "apart": "" if around.has_terminal else "setsid",
            "keep_home": "1" if around.keep_home else "",
            "tools": DEFAULT_PATH,
        }
        head = "\n".join(f"{name}={quote(value)}" for name, value in settings.items())
        cases = "\n".join(
            f"    {n}) printf %s {quote(name)} ;;" for n, name in enumerate(self._names)
        )
        told = f"name_of() {{\n    case ${{1#do_}} in\n{cases}\n    esac\n}}"
        text = "\n\n".join(
            [_SAVE_ENVIRONMENT, head, runner, *self._functions, told, f"{begin}\nexit"]
        )
        return ActionScript(text + "\n", self._pipes)

    def _write(self, action: Action, path: str) -> str:
        """Write the action's shell function after those of its children, and return its name."""
        number = len(self._names)
        self._names.append(self._named.get(path) or _name(action))
        inner = [self._write(held, f"{path}.{step}") for step, held in child_actions(action)]
        call = self._call(action, number, inner)
        self._functions.append(f"do_{number}() {{\n    {call}\n}}")
        return f"do_{number}"

    def _call(self, action: Action, number: int, inner: list[str]) -> str:
        kind = kind_of(action)
        if kind == "run":
            return self._program(number, self._run(action.run))
        if kind == "download":
            return self._download(number, action.download)
        if kind == "upload":
            self._uploads += 1
            return self._program(number, f"ask_for_upload {self._uploads - 1}")
        if kind == "serial":
            return _words("serial", *inner)
        if kind == "try":
            return _words("attempt", *inner)
        if kind == "emit_progress":
            told = action.emit_progress
            texts = told.start_message, told.success_message, told.failure_message_prefix
            return _words("told", *texts, *inner)
        pipe = f"ends.{number}"
        self._pipes.append(pipe)
        if kind == "timeout":
            return _words("limited", pipe, f"{action.timeout.timeout_ms / 1000:g}", *inner)
        return _words(kind, pipe, *inner)

    def _program(self, number: int, body: str) -> str:
        self._functions.append(f"become_{number}() {{\n    {body}\n}}")
        return f"program become_{number}"

    def _run(self, run: RunAction) -> str:
        image, user = self._around.image, run.user or self._around.image.user
        name, *arguments = argv(run, image) or ("",)
        lines = [_words("enter", run.dir or image.working_dir or "/")]
        if "PATH" in run.env:
            lines.append(f"search={quote(run.env['PATH'])}")
        lines.append(_words("find_program", name))
        changed = self._environment(run.env)
        switched = "" if user == self._around.user else user or "0:0"
        lines.append(
            " ".join(
                [_words("run_with", switched, str(len(changed))), *changed, *map(quote, arguments)]
            )
        )
        return "\n    ".join(lines)

    def _environment(self, env: Mapping[str, str]) -> list[str]:
        """Return the arguments for `env` as shell words, or none if no variable must change."""
        copied = self._around.copied
        if not env and not copied:
            return []
        return [
            *(word for copy in copied.values() for word in ("-u", copy)),
            "--",
            *(f'{quote(name)}="${copy}"' for name, copy in copied.items() if name not in env),
            *(quote(f"{name}={value}") for name, value in env.items()),
        ]

    def _download(self, number: int, download: DownloadAction) -> str:
        place, came = next(self._downloads)
        if came.failure:
            return f"say {quote(came.failure)}\n    return 1"
        owner = download.user or self._around.of_files
        user = "" if owner == self._around.user else owner or "0:0"
        name = getattr(download, "from").partition("?")[0].rstrip("/").rpartition("/")[2]
        file = f"download.{place}"
        return self._program(
            number, _words("unpack", user, file, download.to, came.format, name or "download")
        )


def _words(*words: str) -> str:
    return " ".join(map(quote, words))


def _name(action: Action) -> str:
    """Arguments can be passwords, and readers see the container's log."""
    text = text_of(action, has_arguments=False) or "the image's command"
    return text if len(text) <= _NAME_CHARS_MAX else text[: _NAME_CHARS_MAX - 1] + "…"
