"""The facts of a healthy cluster, which a test changes."""

from diegod.scheduler.core.alerts.alerting import firing_alerts, update_alerts
from diegod.status.problems import LrpFacts, ProblemFacts, find_problems
from diegod.v1.cluster_pb2 import GetStatusReply
from diegod.v1.database_pb2 import Database
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.record_pb2 import ActualLrp, App, DesiredLrp, Volume
from tests.unit.cli import records
from tests.unit.cli.records import NOW, ago


def instance(guid="web", index=0, state="RUNNING", for_s=3600, **fields):
    fields.setdefault("routable", state == "RUNNING")
    return ActualLrp(
        process_guid=guid, index=index, domain="shop", state=state, since=ago(for_s), **fields
    )


def crashes(*ages_s):
    return {"crashed_at": [*map(ago, ages_s)], "total_crashes": len(ages_s)}


def healthy():
    """One machine with the app `store`, whose LRP `web` uses the database `db` and a volume."""
    status = GetStatusReply(bbs=records.a_status(), brain_id="b1", routed_lrps=1)
    for member in status.bbs.members:
        member.connected = True
    web = DesiredLrp(process_guid="web", domain="shop", app="store", instances=1)
    web.routes.http.add(hostname="shop.test", port=8080)
    web.needs.volumes.add(volume="uploads", written=True)
    server = DesiredLrp(process_guid="db-1", name="db", domain="shop", instances=1)
    server.needs.volumes.add(volume="db_db_shop", written=True)
    return ProblemFacts(
        status,
        alarms=[],
        cells=[records.a_cell("cell-1").cell, records.a_cell("cell-2").cell],
        network=records.a_network(2),
        ingress=GetIngressReply(routers=[{"node_id": "r1", "is_reporting": True}]),
        lrps=[LrpFacts(web, [], 1, ["db"]), LrpFacts(server, [], 1)],
        volumes=[
            Volume(name=name, domain="shop", folders=[{"cell_id": "cell-1"}])
            for name in ("uploads", "db_db_shop")
        ],
        databases=[Database(name="db", domain="shop", has_server=True, replicas=1)],
        apps=[App(name="store", domain="shop")],
    )


def with_instances(facts, *rows, position=0, **changes):
    """Replace the instances of `web`, or with `position=1` those of the database's server."""
    known = facts.lrps[position]
    for name, value in changes.items():
        known.lrp.ClearField(name)
        known.lrp.MergeFrom(DesiredLrp(**{name: value}))
    facts.lrps[position] = known._replace(rows=rows, omitted=0)
    return facts


def lasting(facts, for_s=1000):
    """Return the list of a leader that has seen these facts for some time."""
    _, starts = find_problems(facts, NOW - for_s, {})
    return find_problems(facts, NOW, starts)[0]


def kinds(facts, now=NOW):
    """Return the kinds that a leader finds at its first look."""
    return [each.kind for each in find_problems(facts, now, {})[0].problems]


def alerts_of(alarms, now=0):
    """Return the text of each notification for these alarms, by its name and `about`."""
    facts = healthy()
    facts.alarms = [("m1", each) for each in alarms]
    found = firing_alerts(find_problems(facts, now)[0])
    return {(x.name, x.about): x.what for x in update_alerts([], found, {}, now)}
