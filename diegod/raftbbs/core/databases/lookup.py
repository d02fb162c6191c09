"""Reads a database's record and its parts."""

from diegod.database_tools.layout import READER_PREFIX
from diegod.internal.v1.command_pb2 import StoredSecret
from diegod.models.databases.names import WRITER_PREFIX, binding_secret, secret_name, volume_name
from diegod.models.databases.records import StoredParts, name_in
from diegod.models.definitions.built_images import built_reference
from diegod.models.network.workload_names import name_of
from diegod.raftbbs.core.apps import records as apps
from diegod.raftbbs.core.resources.scoped_names import lrp_in
from diegod.raftbbs.core.resources.secrets import secret_key
from diegod.raftbbs.core.view import View
from diegod.v1.app_pb2 import Release
from diegod.v1.database_pb2 import Database
from diegod.v1.record_pb2 import DesiredLrp
from diegod.v1.secret_pb2 import Secret


def database_key(domain: str, name: str) -> str:
    return f"{domain}/{name}"


def stored_database(view: View, domain: str, name: str) -> Database | None:
    return view.get(Database, database_key(domain, name))


def parts_of(view: View, record: Database) -> StoredParts:
    stored = view.secret(record.domain, secret_name(record.name))
    assert stored is not None  # the record is removed with its secret
    return stored_parts(view, stored.versions[-1].secret)


def stored_parts(view: View, secret: Secret) -> StoredParts:
    domain, name = secret.domain, name_in(secret)
    volume, lrp = view.volume(volume_name(domain, name)), lrp_in(view, domain, name)
    parts = StoredParts(secret, volume if volume and volume.domain == domain else None)
    return with_lrp(view, parts, lrp) if lrp and name_of(lrp) == name else parts


def with_lrp(
    view: View, parts: StoredParts, row: DesiredLrp | None, definition: bytes | None = None
) -> StoredParts:
    """Replace the LRP. Its definition is by default the stored one."""
    if row is None or row.removing:
        return parts._replace(lrp=None, image=None)
    lrp = DesiredLrp()
    lrp.CopyFrom(row)
    stored = definition or view.lrp_definition(row.process_guid, row.definition_revision)
    lrp.definition.MergeFromString(stored or b"")
    built = built_reference(lrp.definition.rootfs)
    return parts._replace(lrp=lrp, image=view.imported_image(built.digest) if built else None)


def bound_apps(view: View, record: Database) -> list[str]:
    """Return the apps whose current release, or else whose last attempt, uses the database.

    Any other binding applies for as long as it has its secret.
    """
    found, prefix = [], binding_secret(record.name, "")
    for stored in view.scan(StoredSecret, secret_key(record.domain, prefix)):
        secret = stored.versions[-1].secret.name
        owner = secret.removeprefix(prefix)
        if owner.startswith((READER_PREFIX, WRITER_PREFIX)):
            found.append(owner.partition("_")[2])
            continue
        app = apps.find_app(view, record.domain, owner)
        if app is None or app.removing:
            continue
        release = apps.release_of(view, app, app.current_release) or apps.draft_of(view, app)
        config = (release or Release()).config
        if any(each.name == secret for each in (*config.secrets, *config.build.secrets)):
            found.append(app.name)
    return found
