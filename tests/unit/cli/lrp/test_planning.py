"""A plan's comparison of a document with the stored definition."""

from types import SimpleNamespace

from diegod.deploy.documents.lrp_plans import lrp_plan_of
from diegod.models.validation.defaults import fill_defaults
from diegod.specs.plan import Action
from diegod.v1.lrp_pb2 import GetLrpReply
from diegod.v1.record_pb2 import DesiredLrp, Rollout
from tests.unit.models.samples import an_lrp

_CHECKS = {"checks": [{"tcp_check": {"port": 8080}}]}


def _client(stored):
    row = DesiredLrp(process_guid=stored.process_guid, domain="default", instances=2, version=1)
    row.definition.CopyFrom(stored)
    row.rollout.state = Rollout.DONE

    async def get(_guid, in_domain):
        return GetLrpReply(desired_lrp=row)

    return SimpleNamespace(lrps=SimpleNamespace(get=get))


async def test_a_document_stored_by_an_earlier_release_shows_no_change():
    asked = an_lrp(instances=2, check_definition=_CHECKS)
    stored = an_lrp(instances=2, check_definition=_CHECKS)
    stored.check_definition.checks[0].interval_ms = 30_000
    stored.check_definition.checks[0].failure_threshold = 1
    fill_defaults(stored)
    stored.update.ClearField("watch_ms")
    assert (await lrp_plan_of(_client(stored), asked)).action is Action.NONE
    asked.instances = 3
    assert (await lrp_plan_of(_client(stored), asked)).action is Action.SCALE
    asked.check_definition.checks[0].interval_ms = 5000
    assert (await lrp_plan_of(_client(stored), asked)).action is Action.UPDATE


async def test_the_redirect_that_a_new_route_got_is_not_a_change():
    asked, stored = (an_lrp(instances=2, routes={"http": [{"hostname": "a.test"}]}) for _ in "12")
    stored.routes.http[0].https_redirect_when_certified = True
    fill_defaults(stored)
    assert (await lrp_plan_of(_client(stored), asked)).action is Action.NONE
