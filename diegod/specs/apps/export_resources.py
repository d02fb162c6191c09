"""Converts a running app's bindings, generated secrets and references to a manifest's keys."""

from typing import Any

from diegod.models.definitions.repeated_fields import remove_where
from diegod.specs.apps.bindings import bound_database, is_implied, is_url
from diegod.specs.apps.config import referring, secret_target
from diegod.specs.apps.resources import generated_reference
from diegod.specs.databases.binding_values import DEFAULT_VARIABLES, chosen_scheme
from diegod.v1.app_pb2 import AppConfig, GeneratedSecret
from diegod.v1.definition_pb2 import LrpDefinition, SecretReference


def exported_resources(environment: AppConfig, config: AppConfig, app: str) -> dict[str, Any]:
    """Return the keys, and remove the variables that they provide from `environment`.

    Only the databases that the last manifest has declared are exported as `databases`.
    """
    declared = {each.name: each for each in config.manifest.databases}
    secrets = {each.variable: each for each in config.manifest.generated_secrets}
    keys: dict[str, Any] = {"databases": [], "services": [], "generated-secrets": []}
    for each in environment.secrets:
        name, variable = bound_database(each, app), each.environment_variable
        if variable and is_url(each) and is_implied(each, config, app):
            options: dict[str, Any] = {
                "as": "" if variable in DEFAULT_VARIABLES else variable,
                "scheme": chosen_scheme(each.key),
            }
            if database := declared.pop(name, None):
                options |= {
                    "engine": database.engine,
                    "memory": database.memory_mb and f"{database.memory_mb}M",
                    "size": database.size_mb and f"{database.size_mb}M",
                    "extensions": [*database.extensions],
                }
            keys["databases" if database else "services"].append(_entry(name, options))
        elif _is_generated(each, app):
            secret = secrets.get(variable, GeneratedSecret())
            encoding = secret.encoding and GeneratedSecret.Encoding.Name(secret.encoding).lower()
            options = {"encoding": encoding, "bytes": secret.bytes}
            keys["generated-secrets"].append(_entry(variable, options))
    remove_provided(environment, config, app)
    return keys | {
        "references": {x.variable: f"{x.source}.{x.part}{x.path}" for x in config.references}
    }


def remove_provided(owner: AppConfig | LrpDefinition, config: AppConfig, app: str) -> None:
    """Remove the variables that the keys of `exported_resources` provide."""
    for name in referring(config):
        owner.environment_variables.pop(name, "")
    remove_where(owner.secrets, lambda each: secret_target(each) in referring(config))
    remove_where(owner.secrets, lambda x: is_implied(x, config, app) or _is_generated(x, app))


def _is_generated(reference: SecretReference, app: str) -> bool:
    return reference == generated_reference(app, reference.environment_variable)


def _entry(name: str, options: dict[str, Any]) -> str | dict[str, Any]:
    given = {key: value for key, value in options.items() if value}
    return {"name": name, **given} if given else name
