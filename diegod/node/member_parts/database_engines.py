"""Gives the leader its database engines. They are imported at their first use."""

from collections.abc import Iterable

from diegod.contracts.builder import BuildError
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.raftbbs.controllers.databases.work import EngineSupply
from diegod.specs.databases.engine import ManagedEngine
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Setting


def _engines() -> Iterable[ManagedEngine]:
    from diegod.engines.registry import installed_engines

    return installed_engines()


def _image_task(domain: str, engine: ManagedEngine, settings: Iterable[Setting]) -> TaskDefinition:
    from diegod.builders.base_images import configured_images
    from diegod.builders.database_image import image_task

    try:
        return image_task(domain, engine, configured_images(settings))
    except BuildError as error:
        raise DeployError(Reason.INVALID_REQUEST, str(error)) from None


INSTALLED_ENGINES = EngineSupply(_engines, _image_task)
