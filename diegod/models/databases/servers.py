"""Recognizes a database's server in a definition, which a client of any release can have written.

The BBS's rules use this module, so what it accepts is part of the cluster format.
"""

import re

from diegod.database_tools import layout
from diegod.models.databases.names import secret_name, volume_name
from diegod.models.definitions.features import DATABASE_MEMBER_TAG
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.v1.record_pb2 import DesiredLrp

#: Keys of the server's `metric_tags`: its version, and a digest of its packages' versions.
VERSION_TAG = "diegod.database.version"
PACKAGES_TAG = "diegod.database.packages"
#: Marks the server of a preview, which has no trial restores.
PREVIEW_TAG = "diegod.database.preview"

TOOLS_PACKAGE = "diegod/database_tools"
TOOLS_FILE = f"{layout.TOOLS}/{TOOLS_PACKAGE}/__init__.py"
#: The start of that file. It is not a tag, because a client of 0.5 replaces the tools but retains
#: all tags.
TOOLS_HEADER = "# diegod database tools, version "
#: Release 0.5 mounted each module as a file.
UNBUNDLED_VERSION = 1
#: The first tools with read-only roles, temporary roles, rotation and settings.
ROLES_TOOLS_VERSION = 3


def tool_command(module: str, *arguments: str) -> list[str]:
    """Return the command that runs a program of `diegod.database_tools`."""
    return ["python3", "-SP", "-m", f"diegod.database_tools.{module}", *arguments]


def tools_version(work: LrpDefinition | TaskDefinition) -> int:
    """Return the version of the tools that a definition mounts, or 0 if it has none."""
    for file in work.volume_mounted_files:
        if file.path == TOOLS_FILE:
            header = re.match(TOOLS_HEADER + "([0-9]{1,9})\n", file.content)
            return int(header[1]) if header else UNBUNDLED_VERSION
    return 0


def is_server(lrp: DesiredLrp, name: str) -> bool:
    """Whether the LRP with a database's name uses its volume.

    Before cluster format 7, any other LRP could get that name.
    """
    volume = volume_name(lrp.domain, name)
    return not lrp.removing and any(each.volume == volume for each in lrp.needs.volumes)


def runs_server(lrp: LrpDefinition, domain: str, name: str) -> bool:
    """Whether a definition runs the single server or the members, with their data and secret."""
    is_member, run = DATABASE_MEMBER_TAG in lrp.metric_tags, lrp.action.run
    has_data = any(
        (each.path, each.volume) == (layout.VOLUME, volume_name(domain, name))
        and not (each.read_only or each.subpath)
        and each.per_instance == is_member
        for each in lrp.volume_mounts
    )
    has_secret = any(
        (each.path, each.name, each.key) == (layout.SECRETS, secret_name(name), "")
        for each in lrp.secrets
    )
    has_command = [run.path, *run.args] == tool_command("members.serve" if is_member else "serve")
    return has_data and has_secret and has_command and tools_version(lrp) > 0
