"""Writes the parts of the database `shop` to a real store, one request of a client at a time."""

from contextlib import contextmanager
from copy import deepcopy
from unittest.mock import patch

from diegod.engines.postgres import POSTGRES
from diegod.internal.v1 import command_pb2 as c
from diegod.models.databases.servers import TOOLS_FILE, TOOLS_HEADER
from diegod.models.definitions.built_images import built_rootfs
from diegod.raftbbs.api.workloads.lrps import _encoded
from diegod.raftbbs.core.databases.effects import missing_records
from diegod.raftbbs.store.state import StateWriter
from diegod.specs.databases.parts import database_parts
from diegod.v1.database_pb2 import Database, DatabaseOperation
from diegod.v1.definition_pb2 import LrpDefinition
from tests.unit.raftbbs.core.replica_board import ReplicaBoard

VOLUME = "db_shop_default"
SHOP = {"domain": "default", "name": "shop"}


def rootfs(digit):
    return built_rootfs("default", "", "amd64", f"sha256:{str(digit) * 64}")


def with_tools(work, version):
    """Version 1 is that of release 0.5, which has no header."""
    del work.volume_mounted_files[:]
    header = f"{TOOLS_HEADER}{version}\n" if version > 1 else ""
    work.volume_mounted_files.add(path=TOOLS_FILE, content=header)
    return work


def parts(image=1, engine=POSTGRES, **fields):
    image = {"rootfs": rootfs(image), "version": "17.6", "packages": f"packages-{image}"}
    return database_parts(Database(**SHOP, image=image, **fields), engine)


def server(tools=2, **fields):
    return with_tools(parts(**fields).server, tools)


def first_member(**fields):
    member = server(replicas=3, **fields)
    member.instances = 1
    return member


def other_service():
    action = {"run": {"path": "sleep"}}
    return LrpDefinition(process_guid="shop", instances=1, rootfs="docker://debian", action=action)


@contextmanager
def without_records():
    """Decide commands as release 0.5 did, which stored only the parts and did not check them."""
    with (
        patch("diegod.raftbbs.core.with_databases", lambda view, decision, context: decision),
        patch("diegod.raftbbs.core.resources.deleted_data.is_retained", return_value=False),
    ):
        yield


class StoredShop:
    def __init__(self, path):
        self.board = ReplicaBoard.open(path)
        self.board.with_brain().with_cell()

    @property
    def record(self):
        return self.board.state().get(Database, "default/shop")

    @property
    def operation(self):
        return DatabaseOperation.Kind.Name(self.record.operation.kind)

    def attempt(self, **command):
        return self.board.say("user/ann", **command)

    def do(self, **command):
        outcome = self.attempt(**command)
        assert not outcome.reason, outcome.message
        return outcome

    def add_missing_records(self):
        """Do what the migration of an old store does."""
        with self.board.environment.begin_write() as transaction:
            state = StateWriter(self.board.tables, transaction, history_changes=1000)
            state.write_records([*missing_records(state, self.board.at_ns)], state.now.revision)

    def set_secret(self, *keys, removed=(), name="db_shop"):
        values = dict.fromkeys(keys or [POSTGRES.data_format], b"1")
        self.do(save_secret=SHOP | {"name": name, "values": values, "removed_keys": removed})

    def create_volume(self):
        self.do(create_volume={"volume": {"name": VOLUME, "domain": "default", "size_mb": 2048}})

    def fill_volume(self):
        use = {"name": VOLUME, "work_domain": "default", "folder_id": "f"}
        assert not self.board.say("cell/c1", use_volume=use).reason

    def build_image(self, digit=1, app=""):
        image = {"digest": rootfs(digit).rpartition("@")[2], "built_domain": "default", "app": app}
        self.do(keep_image={"image": image})

    def create(self, **fields):
        self.build_image()
        self.set_secret()
        self.create_volume()
        self.do(**desire(server(**fields)))
        self.fill_volume()
        self.as_brain("finish_rollout")
        return self

    def as_brain(self, command):
        revision = self.board.state().desired_lrp("shop").provenance.revision
        body = {"process_guid": "shop", "row_revision": revision}
        assert not self.board.say("brain/b1", **{command: body}).reason

    def update(self, **fields):
        self.do(update_database=SHOP | fields)

    def control(self, verb):
        return self.attempt(control_lrp={"process_guid": "shop", "verb": verb})

    def bind(self, app):
        """Store the binding of an app that has no release yet."""
        secret, names = f"db_shop_binding_{app}", {"domain": "default", "name": app}
        self.set_secret("url", name=secret)
        token = self.do(lock_app=names | {"create": True}).app.lock.token
        config = {"secrets": [{"name": secret, "key": "url", "environment_variable": "URL"}]}
        self.do(update_app=names | {"token": token, "draft_config": config})


def desire(definition):
    row, encoded = _encoded(deepcopy(definition))
    return {"desire_lrp": c.DesireLrp(desired_lrp=row, definition=encoded)}


def scale(instances):
    return {"scale_lrp": {"process_guid": "shop", "instances": instances}}


REMOVE = {"remove_lrp": {"process_guid": "shop"}}
MARK_MEMBERS = {"update_volume": {"name": VOLUME, "replicated_by": "shop"}}
