"""Keeps an app on its current databases during a rollback. Pure."""

from diegod.models.definitions.repeated_fields import remove_where
from diegod.specs.apps.bindings import add_derived_variables, bound_database, has_variable
from diegod.specs.apps.config import merge_environment, referring, secret_target, unset_variables
from diegod.v1.app_pb2 import AppConfig, BuildConfig


def retain_bindings(config: AppConfig, current: AppConfig, app: str) -> None:
    """A variable that is bound in either release gets its state in `current`.

    References are restored, unless that would change which database a variable comes from.
    """
    urls = {secret_target(each) for each in current.secrets if bound_database(each, app)}
    own = urls - {*referring(current)}
    restored = {x.variable for x in config.references if x.source in own and x.variable not in own}
    restored.update(each for each in referring(current) if not has_variable(config, each))
    _retain(config, current, app, restored)
    _retain(config.build, current.build, app, set())
    add_derived_variables(config, app)


def _retain(
    old: AppConfig | BuildConfig, now: AppConfig | BuildConfig, app: str, restored: set[str]
) -> None:
    secrets = [*old.secrets, *now.secrets]
    bound = {secret_target(each) for each in secrets if bound_database(each, app)} - restored
    retained = AppConfig(
        environment_variables={k: v for k, v in now.environment_variables.items() if k in bound},
        secrets=[each for each in now.secrets if secret_target(each) in bound],
    )
    if isinstance(old, AppConfig) and isinstance(now, AppConfig):
        unset_variables(old, [*bound & {*referring(old)}], in_builds=False)
        retained.references.extend(each for each in now.references if each.variable in bound)
    remove_where(old.secrets, lambda each: secret_target(each) in bound)
    merge_environment(old, retained)
