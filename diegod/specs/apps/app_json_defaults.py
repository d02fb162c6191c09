"""Gives a new app the variables of its app.json, and suggests databases for its add-ons. Pure."""

from diegod.models.databases.names import DEFAULT_ENGINE_NAME
from diegod.specs.apps.app_json import AddOn, AppJson
from diegod.specs.apps.resources import ResourcePlanner
from diegod.specs.databases.binding_values import DEFAULT_VARIABLES
from diegod.v1.app_pb2 import GeneratedSecret


def add_defaults(planner: ResourcePlanner, file: AppJson) -> None:
    flags, notes = planner.result.flags, planner.result.notes
    names = (*file.variables, *file.generated, *file.required)
    due = {each for each in names if not planner.is_set(each)} - {*planner.unset}
    flags.environment_variables.update({k: v for k, v in file.variables.items() if k in due})
    for name in (each for each in file.generated if each in due):
        planner.generate(GeneratedSecret(variable=name))
        planner.result.needs.default_variables.append(name)  # `app connect` sets it
    flags.default_variables.extend(due - {*file.required})
    notes += file.notes
    for verb, listed in (("sets", file.variables), ("generates", file.generated)):
        if added := ", ".join(each for each in listed if each in due):
            notes.append(f"app.json {verb} {added}")
    if missing := ", ".join(each for each in file.required if each in due):
        fix = "Set that in manifest.yml, or with -e or --secret"
        notes.append(f"app.json requires a value for {missing}. {fix}")
    if others := ", ".join(each.name for each in file.add_ons if not each.engine):
        fix = "Set their variables to those of your own services"
        notes.append(f"Not created: the add-ons {others} of app.json. {fix}")


def suggest_databases(planner: ResourcePlanner, file: AppJson) -> None:
    missing = {x.variable: x for x in file.add_ons if x.engine and not planner.is_set(x.variable)}
    if missing:
        entries = ", ".join(_entry(planner.app, each) for each in missing.values())
        planner.result.notes.append(
            f"Not created: the add-ons {', '.join(x.name for x in missing.values())} of "
            f"app.json. For them, add this to the app in manifest.yml: databases: [{entries}]"
        )


def _entry(app: str, add_on: AddOn) -> str:
    """Return an entry of `databases`, in YAML's flow style."""
    word = add_on.variable.removesuffix("_URL").replace("DATABASE", "db").lower().replace("_", "-")
    options = [f"engine: {add_on.engine}"] * (add_on.engine != DEFAULT_ENGINE_NAME)
    options += [f"as: {add_on.variable}"] * (add_on.variable not in DEFAULT_VARIABLES)
    return f"{{name: {app}-{word}, {', '.join(options)}}}" if options else f"{app}-{word}"
