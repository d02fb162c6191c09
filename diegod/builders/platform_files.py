"""Reports the settings for other platforms and for version managers that a plan does not apply."""

import re
from collections.abc import Iterator

from diegod.builders.app_source import AppSource, read_toml
from diegod.builders.version_files import MISE_FILES, managed_tools
from diegod.contracts.builder import BuildError
from diegod.models.hints.invisible_characters import in_one_line

_FLAGS = "Pass its variables and sizes as flags, and list its processes in a Procfile"
_NO_LANGUAGE = "The build does not use that language. If the app needs it, add a Dockerfile"
_NO_NODE = "No step of the build uses it. If the app needs Node.js, run that in `build.command`"
_ONE_BUILDER = "One builder runs, with Node.js for assets. For more, add a Dockerfile"
#: The advice for each file that the builder has not read. A name that ends in / is a directory.
_ADVICE = {
    **dict.fromkeys(("heroku.yml", "railpack.json", "nixpacks.toml"), _FLAGS),
    **dict.fromkeys((".buildpacks", "multi-buildpack.yml", "project.toml"), _ONE_BUILDER),
    **dict.fromkeys((".python-version", "runtime.txt"), _NO_LANGUAGE),
    **dict.fromkeys((".nvmrc", ".node-version"), _NO_NODE),
    **dict.fromkeys((".bun-version", ".go-version", ".ruby-version", ".php-version"), _NO_LANGUAGE),
    **dict.fromkeys((".java-version", ".sdkmanrc", "system.properties"), _NO_LANGUAGE),
    **dict.fromkeys(("rust-toolchain", "rust-toolchain.toml", ".deno-version"), _NO_LANGUAGE),
    **dict.fromkeys(("bin/pre_compile", "bin/post_compile"), "Only the Python builder runs it"),
    **dict.fromkeys(("bin/go-pre-compile", "bin/go-post-compile"), "Only the Go builder runs it"),
    **dict.fromkeys((".profile", ".profile.d/"), "The image has only the output of the build"),
    "buildpack.yml": "Select versions in .tool-versions",
    "RustConfig": "Select the version in rust-toolchain.toml",
    "mise.lock": "Write exact versions into mise.toml",
    "apt.yml": "List the packages in a file named Aptfile",
    "environment.yml": "conda is not supported. List the packages in requirements.txt",
    "nltk.txt": "Download the data in bin/post_compile",
    ".bp-config/": "Use .htaccess for the server's settings, and .user.ini for those of PHP",
    ".extensions/": "Add a Dockerfile for additional build steps",
}
_BUILDPACK_VARIABLE = re.compile(r"(JBP_CONFIG|BP|BPL)_\w+|GOVERSION|COMPOSER_PATH|FORCE_HTTPS")
_LISTED_MAX = 5


def unapplied_settings(source: AppSource) -> Iterator[str]:
    """Report the unapplied settings. Call this after the builder has planned from `source`."""
    consulted = set(source.consulted)
    for name, advice in _ADVICE.items():
        inside = (path for path in source.paths() if name[-1] == "/" and path.startswith(name))
        paths = [name] if name in source.paths() else sorted(inside)
        unread = [path for path in paths if path not in consulted and "keep" not in path[-4:]]
        if unread:
            yield f"Not applied: {_listed(unread)}. {advice}."
    variables = {*filter(_BUILDPACK_VARIABLE.fullmatch, source.variables)} - consulted
    if variables:
        yield f"Not applied to the build: the buildpack variables {_listed(sorted(variables))}."
    try:
        yield from _unapplied_by_managers(source, consulted)
    except BuildError as error:
        yield f"Not applied: {error}"


def _unapplied_by_managers(source: AppSource, consulted: set[str]) -> Iterator[str]:
    unused: dict[str, list[str]] = {}
    for tool, pin in managed_tools(source):
        if tool not in consulted:
            unused.setdefault(pin.origin, []).append(tool)
    for path, tools in unused.items():
        yield (
            f"Not applied: {_listed(tools)} in {path}. If the app needs them, "
            "use an Aptfile or a Dockerfile."
        )
    for path in MISE_FILES:
        if tables := sorted(read_toml(source, path).keys() - {"tools"}):
            yield f"Not applied: {_listed(tables)} in {path}. Only [tools] is read."


def _listed(names: list[str]) -> str:
    shown = [in_one_line(name, 60) for name in names[:_LISTED_MAX]]
    return ", ".join(shown) + (" and others" if len(names) > _LISTED_MAX else "")
