"""The keys of cluster-wide settings, and the validation of a change to a setting.

To add a key, add it to `KEYS`. The API, the command line, the audit log and watches need no change.
The BBS validates a change before it enters the Raft log, so a new key needs no new cluster format.
The keys that `diegod.toml` also has are in `config.cluster_keys`.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_address, ip_network

from diegod.models import limits
from diegod.models.backups import policy as backup_policy
from diegod.models.definitions.image_reference import registry_image
from diegod.models.errors import Problem
from diegod.models.network.host_names import ascii_hostname, hostname_problems
from diegod.models.settings.grants import normal_path, parse_grant
from diegod.models.validation import field_rules as rules

GRANTS = "grants"
PATH_LOCATIONS = "path-locations"
#: Whether automatic host ports and host names are public where a definition does not decide.
PUBLISH_ALL = "publish-all"
#: The networks outside the cluster that may connect to private host ports.
HOST_PORT_CLIENTS = "host-port-clients"
#: The prefix of the keys that replace the official images of builders, such as base-image.python.
BASE_IMAGE = "base-image."
#: The prefixes of the keys with a machine's SSH destination, and with its address outside a NAT.
SSH, PUBLIC_ADDRESS = "ssh.", "public-address."
_NAMED_KEY = re.compile(
    r"base-image\.[a-z0-9][a-z0-9_-]{0,63}|(ssh|public-address)\.[a-z0-9][a-z0-9._-]{0,127}"
    r"|plugin\.[a-z0-9][a-z0-9-]{0,63}"
)
#: ssh may pass the user and the host to a shell, through ProxyCommand.
_DESTINATION = re.compile(
    r"(ssh://)?(\w[\w.@-]{0,127}@)?(\w[\w.:-]{0,259}|\[[\da-fA-F:]{2,45}\](:\d{1,5})?|(?<=@))",
    re.ASCII,
)
#: The prefix of the keys with the source digest of each plugin that `machine add` installs.
PLUGIN = "plugin."
#: The host name at which the routers serve the dashboard.
DASHBOARD_HOST = "dashboard.host"
NO_DASHBOARD = (
    "the cluster does not serve the dashboard. An admin can enable it: "
    f"diegod config set {DASHBOARD_HOST} HOST"
)
OIDC_ISSUER = "dashboard.oidc.issuer"
OIDC_CLIENT_ID = "dashboard.oidc.client_id"
OIDC_CLIENT_SECRET = "dashboard.oidc.client_secret"  # noqa: S105 - it is a key's name
DASHBOARD_KEYS = (DASHBOARD_HOST, OIDC_ISSUER, OIDC_CLIENT_ID, OIDC_CLIENT_SECRET)
_ISSUER = re.compile(
    r"(https://[\w.-]+|http://(localhost|127\.0\.0\.1))(:\d{1,5})?(/[^\s?#]*)?", re.ASCII
)


@dataclass(frozen=True, kw_only=True)
class SettingKey:
    #: Returns the canonical form of a value. Raises ValueError with a message for the user.
    normalize: Callable[[str], str]
    is_list: bool = False  # `set` adds values; otherwise it replaces the only value
    per_domain: bool = False
    per_cell: bool = False
    is_secret: bool = False  # only admins can read the value


def _normal_image(text: str) -> str:
    name = text.removeprefix("docker://")
    if registry_image(f"docker://{name.replace('{version}', '1')}") is None:
        raise ValueError(
            f'"{rules.shortened(text)}" is not an image name: use [HOST/]NAME[:TAG], where '
            "{version} in the tag is the version that the app needs"
        )
    return name


def package_name(text: str) -> str:
    """Return the canonical name of a Python package, as in the key `plugin.NAME`."""
    return re.sub(r"[-_.]+", "-", text).lower()


def _normal_digest(text: str) -> str:
    if not re.fullmatch(r"[0-9a-f]{64}", text):
        raise ValueError("the value must be a SHA-256 digest. `diegod plugin install` sets it")
    return text


def _normal_boolean(text: str) -> str:
    if text.lower() not in ("true", "false"):
        raise ValueError(f'"{rules.shortened(text)}" is not true or false')
    return text.lower()


def _normal_network(text: str) -> str:
    with suppress(ValueError):
        if "%" not in text:
            return str(ip_network(text))
    raise ValueError(
        f'"{rules.shortened(text)}" is not an IP address or a network, such as 203.0.113.0/24'
    )


def _normal_host(text: str) -> str:
    host = ascii_hostname(text.strip())
    for problem in hostname_problems("", host):
        raise ValueError(problem.message)
    if host.startswith("*") or host.rpartition(".")[2].isdecimal():
        raise ValueError(f'"{host}" is not the name of one host, like dashboard.example.com')
    return host


def _normal_issuer(text: str) -> str:
    """Validate an OIDC issuer URL. A final slash is part of the issuer, so it is retained."""
    issuer = text.strip()
    if not _ISSUER.fullmatch(issuer) or not issuer.isprintable():
        raise ValueError(
            f'"{rules.shortened(text)}" is not an HTTPS URL, like https://login.example.com'
        )
    if "/.well-known/" in issuer:
        raise ValueError('specify the "issuer" in this document, and not the document\'s URL')
    return issuer


def normal_destination(text: str) -> str:
    """`USER@` stands for that user at the machine's address in the cluster."""
    if not _DESTINATION.fullmatch(destination := text.strip()):
        raise ValueError(
            f'"{rules.shortened(text)}" is not an SSH destination, such as admin@203.0.113.7 or '
            "ssh://admin@203.0.113.7:2222"
        )
    return destination


def _normal_address(text: str) -> str:
    with suppress(ValueError):
        if "%" not in text:
            return str(ip_address(text.strip()))
    with suppress(ValueError):
        return _normal_host(text)
    raise ValueError(
        f'"{rules.shortened(text)}" is not an IP address or a DNS name, without a port'
    )


def _normal_word(text: str) -> str:
    """Validate one line of ASCII text. The error omits the value, which may be a secret."""
    if not (word := text.strip()) or not (word.isascii() and word.isprintable()):
        raise ValueError("the value must be one line of ASCII characters")
    return word


KEYS: Mapping[str, SettingKey] = {
    DASHBOARD_HOST: SettingKey(normalize=_normal_host),
    OIDC_ISSUER: SettingKey(normalize=_normal_issuer),
    OIDC_CLIENT_ID: SettingKey(normalize=_normal_word),
    OIDC_CLIENT_SECRET: SettingKey(normalize=_normal_word, is_secret=True),
    PUBLISH_ALL: SettingKey(normalize=_normal_boolean),
    HOST_PORT_CLIENTS: SettingKey(normalize=_normal_network, is_list=True),
    GRANTS: SettingKey(
        normalize=lambda text: str(parse_grant(text)), is_list=True, per_domain=True, per_cell=True
    ),
    PATH_LOCATIONS: SettingKey(normalize=normal_path, is_list=True, per_domain=True, per_cell=True),
    f"{BASE_IMAGE}NAME": SettingKey(normalize=_normal_image),
    f"{SSH}NAME": SettingKey(normalize=normal_destination),
    f"{PUBLIC_ADDRESS}NAME": SettingKey(normalize=_normal_address),
    f"{PLUGIN}NAME": SettingKey(normalize=_normal_digest),
    **{key: SettingKey(normalize=each) for key, each in backup_policy.NORMALIZERS.items()},
}


def declared_key(key: str) -> SettingKey | None:
    """Return the rules of a key, or None if there is no such key."""
    if named := KEYS.get(f"{key.partition('.')[0]}.NAME"):
        return named if _NAMED_KEY.fullmatch(key) else None
    return KEYS.get(key)


def declared_key_problems(
    key: str, domain: str, cell_ids: Sequence[str], values: Sequence[str], *, is_set: bool
) -> Iterator[Problem]:
    """Validate a request to set a key, or to unset it."""
    declared = declared_key(key)
    assert declared is not None, "`config.cluster_changes` handles the other keys"
    if declared.per_domain != bool(domain):
        yield Problem("domain", f"{'is required for' if not domain else 'does not apply to'} {key}")
    yield from rules.domain("domain", domain)
    if cell_ids and not declared.per_cell:
        yield Problem("cell_ids", f"does not apply to {key}")
    if is_set and declared.per_cell and not cell_ids:
        yield Problem("cell_ids", f"is required for {key}")
    if is_set and key == PATH_LOCATIONS and len(set(cell_ids)) > 1:
        yield Problem("cell_ids", "must be one cell, because a path has one location")
    if len(cell_ids) > limits.SETTING_CELLS_MAX:
        yield Problem("cell_ids", f"has more than {limits.SETTING_CELLS_MAX} entries")
    for cell_id in cell_ids:
        yield from rules.required("cell_ids", cell_id)
        yield from rules.at_most_bytes("cell_ids", cell_id, limits.NAME_BYTES_MAX)
    if is_set and not values:
        yield Problem("values", "is required")
    yield from _value_problems(declared, values)


def _value_problems(declared: SettingKey, values: Sequence[str]) -> Iterator[Problem]:
    if len(values) > 1 and not declared.is_list:
        yield Problem("values", "must be one value")
    if size_of(values) > limits.SETTING_BYTES_MAX:
        yield Problem("values", f"has more than {limits.SETTING_BYTES_MAX} bytes")
        return
    for number, value in enumerate(values):
        try:
            declared.normalize(value)
        except ValueError as error:
            yield Problem(f"values[{number}]", str(error))


def size_of(values: Sequence[str]) -> int:
    return sum(len(value.encode()) for value in values)
