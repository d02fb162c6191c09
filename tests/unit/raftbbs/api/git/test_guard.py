"""The credential of a deployment is limited to its app, whatever its task sends."""

from functools import partial

import pytest

from diegod.engines.postgres import POSTGRES
from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.raftbbs.api.git.guard import DeploymentGuard
from diegod.raftbbs.api.git.request_rules import UNCHECKED
from diegod.rpc.methods import method
from diegod.rpc.methods.declaration import CLIENTS
from diegod.rpc.methods.resources import VolumeApi
from diegod.v1.container_pb2 import ExecRequest
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.volume_pb2 import BackUpVolumeRequest, VolumeBackup
from tests.unit.raftbbs.api.git.connected import IMAGE, SHOP_APP, web
from tests.unit.raftbbs.api.teams import ADMIN, SHOP
from tests.unit.raftbbs.api.test_domain_isolation import join
from tests.unit.raftbbs.bbs import collected, refused, stream_of

MAIL = {"name": "mail", "key": "user", "environment_variable": "USER"}
ROUTE = {"hostname": "shop.test", "allow_from": ["10.0.0.0/8"]}
FILES = {"volume": "files", "path": "/files", "read_only": True}
ATTACHED = {"secrets": [MAIL], "volume_mounts": [FILES], "routes": {"http": [ROUTE]}}
OF_ANY_WORKLOAD = [
    {"domain": "blog"},
    {"app": ""},
    {"app": "blog"},
    {"rootfs": "dir:/", "action": {"run": {"path": "sh"}}},
    {"rootfs": f"docker://diegod.invalid/shop/blog:amd64@sha256:{'2' * 64}"},
    {"secrets": [MAIL | {"key": "password"}]},
    {"secrets": [{"name": "mail", "path": "/mail"}]},
    {"volume_mounts": [FILES | {"read_only": False}]},
    {"volume_mounts": [FILES | {"volume": "other"}]},
    {"volume_mounts": [{"host_folder": "/srv", "path": "/srv"}]},
    {"volume_mounts": [{"layer": f"sha256:{'3' * 64}", "path": "/x", "read_only": True}]},
    {"container": {"privileged": True}},
    {"container": {"backend": "gvisor"}},
    {"container": {"add_capabilities": ["SYS_ADMIN"]}},
    {"networks": ["backend"]},
    {"priority": 90},
    {"action": {"serial": {"actions": [{"run": {"path": "sh"}}]}}},
]


async def is_denied(call):
    return (await refused(call)).reason is Reason.PERMISSION_DENIED


@pytest.fixture
async def attached(shop):
    values = {"user": b"ann", "password": b"secret"}
    await shop.call(ADMIN, "SecretService/Set", domain="shop", name="mail", values=values)
    await shop.lrp(ADMIN, web(**ATTACHED))
    api = {"hostname": "shop.test", "path": "/api", "request_headers": {"Key": "hidden"}}
    await shop.lrp(ADMIN, web("shop-api", app="", routes={"http": [api]}))
    return shop


async def test_a_binding_allows_its_backup_and_only_the_move_that_an_operator_has_started(shop):
    async def back_up(request, caller):
        yield VolumeBackup(id=request.name)

    async def backup_of(name):
        handlers = DeploymentGuard(shop.connections).guarded({VolumeApi.BACK_UP.name: back_up})
        return await anext(handlers[VolumeApi.BACK_UP.name](BackUpVolumeRequest(name=name), task))

    def bound(name):
        url = {"name": f"db_{name}_binding_shop", "key": "url", "environment_variable": "URL"}
        return {"secrets": [url]}

    for name in ("one", "two", "three"):
        for secret, key in (
            (f"db_{name}", POSTGRES.data_format),
            (f"db_{name}_binding_shop", "url"),
        ):
            values = {key: b"1"}
            await shop.call(ADMIN, "SecretService/Set", domain="shop", name=secret, values=values)
    lock = {"token": (await shop.call(ADMIN, "AppService/Lock", **SHOP_APP)).app.lock.token}
    await shop.call(ADMIN, "AppService/Update", **SHOP_APP, **lock, draft_config=bound("one"))
    await shop.call(ADMIN, "AppService/Unlock", **SHOP_APP, **lock)
    for name in ("one", "two"):
        move = {"kind": "MOVE", "source": "one", "target": "two"}
        lease = {"stored": {"domain": "shop", "name": name, "operation": move}}
        await shop.bbs.done(ADMIN, start_database_operation=lease)

    task, token = await shop.deployment()
    assert await is_denied(shop.desire(task, token, web(**bound("three"))))
    await shop.desire(task, token, web(**bound("two")))
    assert (await backup_of("db_one_shop")).id == "db_one_shop"
    for other in ("db_three_shop", "db_one_blog", "uploads"):
        assert await is_denied(backup_of(other))


async def test_an_lrp_gets_only_what_is_attached(attached):
    task, token = await attached.deployment()
    for fields in [
        *OF_ANY_WORKLOAD,
        {"name": "database"},
        {"name": "shop-worker"},
        {"aliases": ["database"]},
        {"ports": [{"container_port": 8080, "public": True}]},
        {"ports": [{"container_port": 8080, "host_port": 8080}]},
        {"automatic_hostname": True},
        {"routes": {"http": [ROUTE], "tcp": [{"external_port": 5000}]}},
        {"routes": {"http": [ROUTE | {"hostname": "bank.test"}]}},
        {"routes": {"http": [ROUTE | {"path": "/api/login"}]}},
        {"routes": {"http": [ROUTE | {"allow_from": []}]}},
        {"routes": {"http": [ROUTE, ROUTE | {"path": "/x", "allow_from": ["0.0.0.0/0"]}]}},
    ]:
        assert await is_denied(attached.desire(task, token, web(**ATTACHED | fields))), fields
    stricter = ROUTE | {"path": "/admin", "allow_from": ["10.1.0.0/16"]}
    await attached.desire(task, token, web(**ATTACHED | {"routes": {"http": [ROUTE, stricter]}}))
    await attached.desire(task, token, web(**ATTACHED))  # it undoes its own rollout
    await attached.desire(task, token, web("shop-worker", secrets=[MAIL]))
    error = await refused(attached.desire(task, token, web("shop-api")))
    assert error.reason is Reason.RESOURCE_EXISTS


async def test_a_task_gets_only_what_is_attached(attached):
    task, token = await attached.deployment()

    def desire(**fields):
        given = {"task_guid": "t", "domain": "shop", "app": "shop", "rootfs": IMAGE} | fields
        request = {"definition": TaskDefinition(**given), "app_lock_token": token}
        return attached.call(task, "TaskService/Desire", **request)

    for fields in [
        *OF_ANY_WORKLOAD,
        {"run_before": {"lrp": "shop-api", "path": "env"}},
        {"completion_callback_url": "http://forge.example.com"},
        {"volume_mounts": [{"cache": "build-blog", "path": "/cache"}]},
    ]:
        assert await is_denied(desire(**fields)), fields
    await desire(secrets=[MAIL], volume_mounts=[FILES, {"cache": "build-shop", "path": "/cache"}])


async def test_a_release_or_a_draft_cannot_attach_anything(attached):
    task, token = await attached.deployment()
    for config in (
        {"secrets": [MAIL | {"key": "password"}]},
        {"build": {"secrets": [MAIL | {"key": "password"}]}},
        {"processes": [{"type": "web", "volumes": [FILES | {"volume": "other"}]}]},
        {"route_options": [{"basic_auth_secret": "mail"}]},
        {"volume_definitions": [{"name": "files", "driver": "nfs"}]},
    ):
        release = {"app": "shop", "domain": "shop", "image": IMAGE, "config": config}
        for name, fields in (
            ("AddRelease", {"release": release}),
            ("Update", {**SHOP_APP, "draft_config": config}),
        ):
            assert await is_denied(attached.call(task, f"AppService/{name}", token=token, **fields))


async def test_the_credential_cannot_call_other_methods_or_reach_other_workloads(attached):
    task, token = await attached.deployment()
    others = {"domain": "shop", "name": "mail", "process_guid": "shop-api", "app_lock_token": token}
    others["task_guid"] = f"git-{task.credential_id}"
    filtered = {*UNCHECKED, "diegod.v1.AppService/Get"}  # a copy reads its original's protection
    for name, handler in attached.handlers.items():
        if (called := method(name)).roles >= CLIENTS and name not in filtered:
            fields = called.request.DESCRIPTOR.fields_by_name
            request = called.request(**{k: v for k, v in others.items() if k in fields})
            if isinstance(request, ExecRequest):
                request.begin.task_guid, request.begin.forward.port = others["task_guid"], 80
            answer = handler(stream_of([request]) if called.request_stream else request, task)
            assert await is_denied(collected(answer) if called.reply_stream else answer), name
    await attached.call(task, "IngressService/RetryCertificates", process_guid="shop")
    listed = str(await attached.call(task, "LrpService/List"))
    assert "hidden" not in listed
    assert "10.0.0.0/8" in listed


async def test_a_commit_can_restore_what_a_commit_has_removed_with_its_protection(attached):
    first = await attached.deployment()
    await attached.desire(*first, web())
    await attached.end(*first)
    second = await attached.deployment()
    assert await is_denied(
        attached.desire(*second, web(routes={"http": [{"hostname": "shop.test"}]}))
    )
    await attached.desire(*second, web(**ATTACHED))
    await attached.end(*second)

    await attached.lrp(ADMIN, web())
    task, token = await attached.deployment()
    assert await is_denied(attached.desire(task, token, web(secrets=[MAIL])))
    rollback = {"process_guid": "shop", "verb": "ROLLBACK", "to_version": 1}
    assert await is_denied(
        attached.call(task, "LrpService/Control", app_lock_token=token, **rollback)
    )


async def test_a_commit_cannot_restore_what_the_flags_of_connect_have_removed(attached):
    await attached.connect(flags={"unset": ["USER"]})
    first = await attached.deployment()
    await attached.desire(*first, web())
    await attached.end(*first)
    assert await is_denied(attached.desire(*await attached.deployment(), web(secrets=[MAIL])))


async def test_an_operator_gains_nothing_through_the_connection_of_an_admin(shop):
    await shop.add_users()
    foreign = {"http": [{"hostname": "blog.test", "path": "/login"}]}
    await shop.lrp(
        ADMIN, web("blog", app="", domain="blog", routes={"http": [{"hostname": "blog.test"}]})
    )
    await shop.connect(SHOP, flags={"config": {"routes": foreign}})
    await shop.connect(ADMIN)
    deployment = await shop.deployment()
    assert await is_denied(shop.desire(*deployment, web(routes=foreign)))
    assert (await shop.desire(*deployment, web())).desired_lrp.needs.restricted_domain == "shop"


async def test_a_preview_owns_only_what_it_has_created(shop):
    change = c.SetDomainAccess(domain="previews", change={"confined": True})
    previews = {"patterns": ["*"], "domain": "previews", "expires_in_ms": 100_000}
    error = await refused(shop.call(ADMIN, "GitService/SetPreviews", **SHOP_APP, previews=previews))
    assert error.reason is Reason.RESOURCE_CONFLICT
    await join(shop.bbs, "c1")
    await shop.bbs.done(ADMIN, set_domain_access=change)
    await shop.call(ADMIN, "GitService/SetPreviews", **SHOP_APP, previews=previews)
    await shop.commit()
    await shop.commit("draft")
    task, app = await shop.start("draft"), shop.connection.preview_branches[0].app

    def store(caller, name, domain="previews"):
        return shop.call(caller, "SecretService/Set", domain=domain, name=name, values={"k": b"v"})

    await store(ADMIN, f"{app}-of-admin")
    await store(task, f"db_{app}")
    assert await is_denied(store(task, f"{app}-of-admin"))
    assert await is_denied(store(task, "unrelated"))
    copy = {"name": f"db_{app}", "copied_from": f"{app}-of-admin", "copied_keys": ["k"]}
    assert await is_denied(shop.call(task, "SecretService/Set", domain="previews", **copy))
    assert await is_denied(store(task, f"db_{app}", "shop"))
    assert await is_denied(shop.call(task, "AppService/Get", **SHOP_APP))

    for caller, name in ((task, app), (ADMIN, f"{app}-other")):
        secret = {"name": f"db_{name}", "values": {POSTGRES.data_format: b"1"}}
        await shop.call(caller, "SecretService/Set", domain="previews", **secret)
    update = partial(shop.call, task, "DatabaseService/Update", domain="previews", memory_mb=128)
    await update(name=app)
    assert await is_denied(update(name=f"{app}-other"))

    await shop.call(ADMIN, "AppService/Remove", **SHOP_APP)
    await shop.advance()
    left = (await shop.call(ADMIN, "SecretService/List")).secrets
    assert [each.name for each in left] == [f"db_{app}-other", f"{app}-of-admin"]
    (database,) = (await shop.call(ADMIN, "DatabaseService/List")).databases
    assert database.name == f"{app}-other"
    assert "the-token" not in str(shop.connection)


async def test_a_commit_cannot_change_the_backend_that_an_operator_has_chosen(shop):
    gvisor, runc = ({"container": {"backend": each}} for each in ("gvisor", "runc"))
    await shop.connect(flags={"config": {"backend": "gvisor"}})
    await shop.lrp(ADMIN, web(**gvisor))
    task, token = await shop.deployment()

    def run(guid, **fields):
        given = TaskDefinition(task_guid=guid, domain="shop", app="shop", rootfs=IMAGE, **fields)
        return shop.call(task, "TaskService/Desire", definition=given, app_lock_token=token)

    def release(backend):
        given = {"app": "shop", "domain": "shop", "image": IMAGE, "config": {"backend": backend}}
        return shop.call(task, "AppService/AddRelease", release=given, token=token, request_id="r")

    for name in ("shop", "shop-worker"):
        for fields in ({}, runc):
            assert await is_denied(shop.desire(task, token, web(name, **fields)))
        await shop.desire(task, token, web(name, **gvisor))
    assert await is_denied(run("other", **runc))
    await run("inherited", **gvisor)
    for backend in ("", "auto", "runc"):
        assert "change the app's backend" in (await refused(release(backend))).message
