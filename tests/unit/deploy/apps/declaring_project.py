"""A project whose manifest declares databases. Their records are real, and have no servers."""

import json
from contextlib import asynccontextmanager
from unittest.mock import patch

import pytest

from diegod.client.databases import DatabaseRecords
from diegod.deploy.apps import expiring_databases, pushing, resources
from diegod.deploy.apps.manifest_file import ManifestOptions
from diegod.deploy.apps.planning import plan_app
from diegod.deploy.apps.targets import push_targets
from diegod.deploy.databases.records import find_database
from diegod.engines.registry import engine_named
from diegod.models.deploy_errors import DeployError
from diegod.specs.apps.bindings import bound_database
from diegod.v1.app_pb2 import AppConfig
from tests.unit.deploy.apps.test_promotion import manifest, new_project


class DeclaringProject:
    def __init__(self, project):
        self.project, self.ann, self.api = project, project.ann, project.ann.api
        self.write, self.operations, self.owners = project.write, [], {}

    async def create(self, _caller, _client, name, options):
        self.operations.append(("create", name, options.engine))
        self.owners.setdefault(name, options.declared_by)
        await self.ann.create(name, engine_named(options.engine))
        return await find_database(self.api, name)

    def with_owners(self, read):
        """Only a real creation stores the owner, which tests/push/test_declared.py checks."""

        async def with_owner(*arguments, **options):
            found = await read(*arguments, **options)
            for each in found if isinstance(found, list) else [found]:
                each.declared_by = self.owners.get(each.name, "")
            return found

        return with_owner

    async def update(self, _caller, _client, name, options):
        self.operations.append(("update", name, options.size_mb, options.extensions))

    async def remove(self, _caller, _client, name, *, delete_data):
        self.operations.append(("remove", name, delete_data))

    def declare(self, **keys):
        self.write({"manifest.yml": manifest(**{k.replace("_", "-"): v for k, v in keys.items()})})

    def app_json(self, **keys):
        self.write({"app.json": json.dumps(keys)})

    def _arguments(self, name, var=(), env=None, **options):
        targets = push_targets(self.ann, self.project.directory, name, ManifestOptions(var=var))
        given = pushing.PushOptions(flags=AppConfig(environment_variables=env), **options)
        return [(self.ann, self.api, each, given) for each in targets]

    async def push(self, name="", **options):
        """Return the output."""
        self.ann.lines.clear()
        for arguments in self._arguments(name, **options):
            await pushing.push_app(*arguments)
        return "\n".join(self.ann.lines)

    async def failure(self, name="", **options):
        with pytest.raises(DeployError) as caught:
            await self.push(name, **options)
        return caught.value

    async def plans(self, name="", **options):
        return await plan_app(*self._arguments(name, **options)[0])

    async def variables(self, name="live"):
        """Return the variables of the LRP. A secret is DATABASE/KEY or SECRET/KEY."""
        web = (await self.api.lrps.get(name)).desired_lrp.definition
        plain = {k: v for k, v in web.environment_variables.items() if k != "PORT"}
        return plain | {
            x.environment_variable: f"{bound_database(x, name) or x.name}/{x.key}"
            for x in web.secrets
        }

    async def secret(self, name):
        return next((each for each in await self.api.secrets.list() if each.name == name), None)


@asynccontextmanager
async def declaring_project(directory):
    async with new_project(directory) as inner:
        project = DeclaringProject(inner)
        with (
            patch.multiple(
                resources, create_database=project.create, update_database=project.update
            ),
            patch.multiple(
                DatabaseRecords,
                get=project.with_owners(DatabaseRecords.get),
                list=project.with_owners(DatabaseRecords.list),
            ),
            patch.object(expiring_databases, "remove_database", project.remove),
        ):
            yield project
