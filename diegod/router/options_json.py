"""Converts the options of a route to JSON, for the emitter `file`. Pure."""

from collections.abc import Collection
from dataclasses import asdict
from typing import Any

from diegod.contracts.routes import HttpOptions

_MAPPINGS = ("request_headers", "response_headers", "error_pages")


def options_json(options: HttpOptions, names: Collection[str]) -> dict[str, Any]:
    """Return these options under the names of their fields, without any password hash."""
    form = {name: value for name, value in asdict(options).items() if name in names}
    for name in _MAPPINGS:
        if name in form:
            form[name] = {str(key): value for key, value in form[name]}
    if options.basic_auth is not None and "basic_auth" in form:
        form["basic_auth"] = {"secret": options.basic_auth.secret}
    return form
