"""The allow-list accepts everything that a push generates, on large and on small cells."""

import pytest

from diegod.specs.apps.definitions import lrp_definitions, release_task
from diegod.specs.apps.memory import default_memory
from diegod.specs.apps.web_routes import AppIngress
from diegod.specs.git.allowed_fields import denied_lrp_fields, denied_task_fields
from diegod.v1.app_pb2 import AppProcess, Release
from diegod.v1.record_pb2 import DesiredLrp


def process_with_every_field(name):
    fields = AppProcess.DESCRIPTOR.fields_by_name
    process = AppProcess(
        **{each: 2000 for each in fields if each.endswith(("_ms", "_mb", "instances"))},
        **{each: "HTTP" for each in fields if each.endswith("_check")},
        **{each: "/x" for each in fields if each.endswith(("_path", "command"))},
        type=name,
        update_order="STOP_FIRST",
        sidecars=[{"name": "proxy", "command": "proxy"}],
        volumes=[{"volume": "data", "path": "/data"}],
        autoscale={"max": 3, "cpu_percent": 50},
    )
    assert len(process.ListFields()) == len(fields)
    return process


@pytest.mark.parametrize("cell_mb", [600, 8000])
@pytest.mark.parametrize("builder", ["python", "static", "dockerfile"])
def test_a_push_sets_only_allowed_fields(builder, cell_mb):
    plain = [AppProcess(type=each, command="run") for each in ("web", "worker")]
    full = [*map(process_with_every_field, ("web", "worker", "clock"))]
    memory, before, previous = default_memory(builder, cell_mb, has_quota=False), {}, None
    for processes in (plain, full, plain):
        config = {"processes": processes, "release_command": "migrate"}
        release = Release(app="a", domain="d", image="docker://a", builder=builder, config=config)
        lrps = lrp_definitions(
            release,
            present={name: DesiredLrp(definition=each) for name, each in before.items()},
            previous=previous,
            ingress=AppIngress("a.example.com"),
            memory=memory,
        )
        for each in lrps.values():
            assert [*denied_lrp_fields(each, before.get(each.process_guid))] == []
        task = release_task(release, guid="t", like=lrps["web"])
        assert [*denied_task_fields(task, [*before.values()], "")] == []
        before, previous = {each.process_guid: each for each in lrps.values()}, release.config
