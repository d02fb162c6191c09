"""Reads the variables and the add-ons of the app.json of Heroku and Dokku. Pure."""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from diegod.models.hints.invisible_characters import in_one_line
from diegod.models.validation.secret_rules import secret_key
from diegod.specs.databases.binding_values import variable_problems

#: An add-on -> the engine that replaces it, and the variable that it sets.
_ADD_ONS = {
    "heroku-postgresql": ("postgres", "DATABASE_URL"),
    "heroku-redis": ("valkey", "REDIS_URL"),
    "rediscloud": ("valkey", "REDISCLOUD_URL"),
    "redistogo": ("valkey", "REDISTOGO_URL"),
    "jawsdb": ("mariadb", "JAWSDB_URL"),
    "jawsdb-maria": ("mariadb", "JAWSDB_MARIA_URL"),
    "cleardb": ("mariadb", "CLEARDB_DATABASE_URL"),
}
_SWITCHES = ("true", "false", "yes", "no", "on", "off", "0", "1")
_CREDENTIAL = re.compile(r"(PASSWORD|SECRET|(SECRET|MASTER)_KEY(_BASE)?)$")


@dataclass(frozen=True)
class AddOn:
    name: str
    engine: str = ""  # empty: it is not a database
    variable: str = ""


@dataclass(frozen=True)
class AppJson:
    variables: dict[str, str] = field(default_factory=dict)
    generated: list[str] = field(default_factory=list)
    required: list[str] = field(default_factory=list)  # the variables that need a user's value
    add_ons: list[AddOn] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    problem: str = ""  # why a file that may have generators cannot be read


def read_app_json(text: str) -> AppJson:
    """Never raises. Expo and others also have an app.json, which has none of these keys."""
    try:
        # Numbers stay as they are written, as in a manifest.
        root = json.loads(text, parse_int=str, parse_float=str, parse_constant=str)
    except (ValueError, RecursionError) as error:
        if '"generator"' in text:
            return AppJson(problem=f"app.json is not valid JSON: {error}. Correct it, or remove it")
        is_meant = '"env"' in text or '"addons"' in text
        return AppJson(notes=[f"Not applied: app.json. Correct its JSON: {error}."] * is_meant)
    root = root if isinstance(root, dict) else {}
    env, scripts = root.get("env"), root.get("scripts")
    found = AppJson(add_ons=[*_add_ons(root.get("addons"))])
    if keys := ", ".join(x for x in ("formation", "buildpacks", "healthchecks") if root.get(x)):
        found.notes.append(f"Not applied: {keys} of app.json. The manifest has keys for that.")
    if isinstance(scripts, dict) and scripts.get("postdeploy"):
        fix = "Run it once after the push, with `diegod app run`."
        found.notes.append(f"Not applied: the script postdeploy of app.json. {fix}")
    for name, entry in env.items() if isinstance(env, dict) else ():
        if why := _add_variable(
            found, name, entry if isinstance(entry, dict) else {"value": entry}
        ):
            found.notes.append(f"Not applied: {in_one_line(name, 60)} of app.json, because {why}.")
    return found


def _add_variable(found: AppJson, name: str, entry: dict[str, object]) -> str:
    """Return why the variable is not added, or ""."""
    generator, value = entry.get("generator"), entry.get("value")
    value = json.dumps(value) if isinstance(value, bool) else value
    if not name.isascii() or any(variable_problems("", name)):
        return "an app cannot set that variable"
    is_empty, is_required = value in (None, ""), entry.get("required", True) is True
    is_example = entry.get("description") and not is_empty and str(value).lower() not in _SWITCHES
    if (is_example or (is_empty and is_required)) and _CREDENTIAL.search(name):
        generator = "secret"  # Heroku's form asks for it. An example or a default is public
    if generator:
        if generator != "secret" or any(secret_key("", name)):
            return 'only the generator "secret" is supported, for names of letters and digits'
        found.generated.append(name)
    elif is_empty:
        found.required.extend([name] if is_required else [])
    elif not isinstance(value, str) or not _is_text(value):
        return "its value is not text"
    else:
        found.variables[name] = value
    return ""


def _is_text(value: str) -> bool:
    return not any(each == "\0" or "\ud800" <= each <= "\udfff" for each in value)


def _add_ons(entries: object) -> Iterator[AddOn]:
    for entry in entries if isinstance(entries, list) else ():
        plan, alias = (
            (entry.get("plan"), entry.get("as")) if isinstance(entry, dict) else (entry, "")
        )
        if isinstance(plan, str) and (name := plan.partition(":")[0]):
            engine, variable = _ADD_ONS.get(name, ("", ""))
            if isinstance(alias, str) and alias.isascii() and alias.isidentifier():
                variable = f"{alias}_URL"
            yield AddOn(in_one_line(name, 60), engine, variable)
