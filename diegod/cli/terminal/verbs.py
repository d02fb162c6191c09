"""Turns a function into a command, with the common options and an exit status.

    @verb(app, "ls", aliases=["list"])
    async def ls(session: Session, domain: DomainOption = None) -> None:
        \"\"\"List tasks.\"\"\"

The function receives a `Session` instead of the common options, and returns the exit status. Its
docstring is the help (`help.py`). A parameter may be a dataclass of options (`option_groups.py`).
"""

import inspect
import os
import sys
from collections.abc import Callable, Coroutine, Mapping, Sequence
from functools import wraps
from typing import Annotated, Any, TypeVar

import typer

from diegod.cli.terminal.durations import duration_option
from diegod.cli.terminal.errors import BROKEN_PIPE
from diegod.cli.terminal.groups import OptionsReachVerbs
from diegod.cli.terminal.help import GLOBAL, Command, OptionLayout
from diegod.cli.terminal.option_groups import collect_groups, expand_groups, headings_of
from diegod.cli.terminal.session import TIMEOUT_S, Invocation, Output, Session

F = TypeVar("F", bound=Callable[..., Any])

#: Everything after the first non-option word belongs to the command to run.
COMMAND_LINE = {"allow_interspersed_args": False, "ignore_unknown_options": False}

OutputOption = Annotated[
    Output, typer.Option("-o", "--output", envvar="DIEGOD_OUTPUT", help="Output format.")
]
ContextOption = Annotated[
    str | None,
    typer.Option(
        "--context", metavar="NAME", help="Context (cluster) to use (default: the current context)."
    ),
]
TimeoutOption = Annotated[
    float,
    duration_option(
        "--request-timeout",
        "Time limit of each request to the cluster (default: 5s).",
        least_ms=100,
    ),
]
QuietOption = Annotated[
    bool, typer.Option("-q", "--quiet", help="Print only data and errors, no status messages.")
]
VerboseOption = Annotated[
    bool, typer.Option("--verbose", help="Print every step, with guids, revisions and states.")
]
DebugOption = Annotated[
    bool, typer.Option("--debug", help="Print a traceback if the command fails.")
]
NoColorOption = Annotated[bool, typer.Option("--no-color", help="Disable coloured output.")]

DomainOption = Annotated[
    str | None,
    typer.Option(
        "-d",
        "--domain",
        metavar="DOMAIN",
        help="Filter by domain (default: the context's domain, or all).",
    ),
]
CellOption = Annotated[str, typer.Option("--cell", metavar="CELL", help="Filter by cell ID.")]
WorkDomainOption = Annotated[
    str | None,
    typer.Option(
        "-d",
        "--domain",
        metavar="DOMAIN",
        help='Domain (namespace) to use (default: the context\'s domain, or "default").',
    ),
]

NameDomainOption = Annotated[
    str | None,
    typer.Option(
        "-d",
        "--domain",
        metavar="DOMAIN",
        help='Domain (namespace) of the name (default: the context\'s, or "default").',
    ),
]

_COMMON: dict[str, tuple[Any, Any]] = {
    "output": (OutputOption, Output.TABLE),
    "context": (ContextOption, None),
    "request_timeout_s": (TimeoutOption, TIMEOUT_S),
    "verbose": (VerboseOption, False),
    "quiet": (QuietOption, False),
    "debug": (DebugOption, False),
    "no_color": (NoColorOption, False),
}


def command_group(about: str) -> typer.Typer:
    """Create a command group that prints its help if it gets no subcommand."""
    app = bare_group(about)

    @app.callback()
    def bare(context: typer.Context) -> None:
        if context.invoked_subcommand is None:
            print(context.get_help())

    bare.__doc__ = about
    return app


def bare_group(about: str) -> typer.Typer:
    """Create a group whose callback defines its options and its action without a subcommand."""
    return typer.Typer(
        cls=OptionsReachVerbs,
        help=about,
        rich_markup_mode=None,
        add_completion=False,
        invoke_without_command=True,
    )


def single() -> typer.Typer:
    """Create a top-level command that has no subcommands."""
    return typer.Typer(rich_markup_mode=None, add_completion=False)


#: The limits of protobuf integers: for counts, and for milliseconds and ever-growing values.
_COUNT_MAX = 2**32 - 1
_WIDE_MAX = 2**63 - 1
_WIDE = ("DURATION", "REVISION")


def verb(
    app: typer.Typer,
    name: str,
    *,
    aliases: Sequence[str] = (),
    cls: type[Command] = Command,
    runs_a_program: bool = False,
    finds_names: bool = False,
    common: str = "",
    hidden: bool = False,
) -> Callable[[F], F]:
    """Register a function as a command of `app`, with the common options.

    `finds_names`: it accepts names of LRPs or tasks. It gets the option -d, unless it has its own
    `domain`, and its client has that domain. `common`: the options that -h shows, if not all fit.
    `hidden`: only diegod itself runs it, so the help omits it.
    """
    settings: dict[str, Any] = {"cls": cls}
    if runs_a_program:
        settings["context_settings"] = COMMAND_LINE

    def register(function: F) -> F:
        command = _with_session(function, common.split(), finds_names=finds_names)
        app.command(name, hidden=hidden, **settings)(command)
        for alias in aliases:
            app.command(alias, hidden=True, **settings)(command)
        return function

    return register


def _with_session(
    function: Callable[..., Any], shown: Sequence[str], *, finds_names: bool
) -> Callable[..., None]:
    """Wrap a function for typer: its own parameters, then the common ones that it lacks."""
    declared = [
        each
        for each in inspect.signature(function, eval_str=True).parameters.values()
        if each.name != "session"
    ]
    own = list(expand_groups(declared))
    offered = {"domain": (NameDomainOption, None), **_COMMON} if finds_names else _COMMON
    common = {name: offered[name] for name in offered if name not in [each.name for each in own]}

    @wraps(function)
    def command(ctx: typer.Context, **given: Any) -> None:
        options = {name: given.pop(name) for name in common}
        options["timeout_s"] = options.pop("request_timeout_s")
        if finds_names:
            options["selected_domain"] = options.pop("domain", given.get("domain"))
        given |= _fitting(ctx, given)
        try:
            result = function(session=_session(ctx, options), **collect_groups(declared, given))
            status = _run(result) if inspect.iscoroutine(result) else result
        except BrokenPipeError:  # typer would exit with 1, which could be a container's status
            drop_stdout()
            status = BROKEN_PIPE
        raise typer.Exit(status or 0)

    parameters = [
        _keyword("ctx", typer.Context, inspect.Parameter.empty),
        *own,
        *(_keyword(name, kind, default) for name, (kind, default) in common.items()),
    ]
    command.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
    command.__annotations__ = {each.name: each.annotation for each in parameters}
    headings = dict(headings_of(declared)) | {name: GLOBAL for name in common if name in _COMMON}
    command.layout = OptionLayout(headings, shown)  # type: ignore[attr-defined]
    return command


def _run(result: Coroutine[Any, Any, int | None]) -> int | None:
    import asyncio  # only some commands need it, and it is slow to import

    return asyncio.run(result)


def _fitting(ctx: typer.Context, given: Mapping[str, Any]) -> dict[str, int]:
    """Clamp integers to the largest value that a protobuf field can hold.

    Validation then rejects the value along with any other problems.
    """
    found = {}
    for parameter in ctx.command.params:
        name = parameter.name or ""
        highest = _WIDE_MAX if parameter.metavar in _WIDE else _COUNT_MAX
        if isinstance(given.get(name), int | float) and given[name] > highest:
            found[name] = highest
    return found


def drop_stdout() -> None:
    """Discard stdout after a broken pipe, so that flushing it does not fail again at exit."""
    sys.stdout = open(os.devnull, "w")  # noqa: SIM115 - the process ends with it


def _keyword(name: str, kind: Any, default: Any) -> inspect.Parameter:
    return inspect.Parameter(name, inspect.Parameter.KEYWORD_ONLY, annotation=kind, default=default)


def _session(ctx: typer.Context, options: dict[str, Any]) -> Session:
    invocation = ctx.find_object(Invocation) or Invocation()
    invocation.debug = options.pop("debug", False)
    session = Session(invocation=invocation, **options)
    invocation.cli = session.cli
    return session
