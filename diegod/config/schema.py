"""Declares the settings of a machine, each with its default, validation rule and description.

Each section of `diegod.toml` is one frozen class. The descriptions appear in the reference. Does
not belong here: reading files (`load.py`), and acting on a setting (each role).
"""
# ruff: noqa: RUF009 - setting(), names() and section() make fields, as dataclasses.field does

from collections.abc import Mapping
from dataclasses import MISSING, dataclass, field
from typing import Any, TypeVar

from diegod.config import rules
from diegod.config.rules import HostFolder, PortRange, Rule
from diegod.models.network.container_ranges import DEFAULT_CONTAINER_RANGES
from diegod.models.validation.mount_rules import is_directory_name

ROLES = ("bbs", "brain", "cell", "router")

S = TypeVar("S")


def setting(default: Any, rule: Rule[Any], about: str = "") -> Any:
    """Declare a field with its validation rule. It is required if its default is MISSING."""
    return field(default=default, metadata={"rule": rule, "about": about})


def names(rule: Rule[Any], about: str = "") -> Any:
    """Declare a table with user-defined keys. It is empty by default."""
    return field(default_factory=dict, metadata={"rule": rules.table_of(rule), "about": about})


def section(kind: type[S]) -> S:
    """Declare a section of the file, which has its own class."""
    made: S = field(default_factory=kind, metadata={"section": kind})
    return made


def required_section(kind: type[S]) -> S:
    """Declare a section that has required keys, and therefore no default."""
    made: S = field(metadata={"section": kind})
    return made


@dataclass(frozen=True, kw_only=True)
class ClusterSettings:
    name: str = setting(
        MISSING,
        rules.cluster_name,
        "the name of the cluster, which is the trust domain in every certificate",
    )
    endpoints: tuple[str, ...] = setting(
        (),
        rules.list_of(rules.address),
        "addresses of BBS members to connect to; they do not define the membership",
    )


@dataclass(frozen=True, kw_only=True)
class NodeSettings:
    id: str = setting(
        MISSING,
        rules.node_id,
        "the id of this machine; it must stay the same for the lifetime of its disk",
    )
    zone: str = setting(
        "z1",
        rules.node_id,
        "the availability zone of this machine; the instances of an LRP are spread across zones",
    )
    advertise: str = setting(
        "",
        rules.host,
        "the host name or address that other machines connect to, and that this machine's "
        "certificates contain; empty: the value of `bind`",
    )
    bind: str = setting(
        "127.0.0.1", rules.host, "the address that this machine's servers listen on"
    )
    data_dir: str = setting(
        "/var/lib/diegod", rules.text, "the directory for state that must survive a restart"
    )
    run_dir: str = setting(
        "/run/diegod",
        rules.text,
        "the directory for sockets and other runtime files that need not survive a reboot",
    )


@dataclass(frozen=True, kw_only=True)
class TlsSettings:
    dir: str = setting(
        "/etc/diegod/tls",
        rules.text,
        "the directory that contains ca.crt, and ROLE.crt and ROLE.key for each role",
    )


@dataclass(frozen=True, kw_only=True)
class EncryptionSettings:
    active_key: str = setting(
        "",
        rules.optional_key_name,
        "the name of the key that encrypts the store; empty: no encryption at rest",
    )
    keys: Mapping[str, str] = names(
        rules.key_file,
        'encryption keys, as NAME = { file = "PATH" }; list every key that the store or a backup '
        "still needs",
    )


@dataclass(frozen=True, kw_only=True)
class BackupSettings:
    directory: str = setting(
        "",
        rules.optional_path,
        "the directory for automatic backups of the BBS; empty: a week of snapshots in the data "
        "directory, to which the other keys do not apply",
    )
    every_h: float = setting(
        6.0, rules.hours(0.001, 8760), "the interval between automatic backups, in hours"
    )
    keep: int = setting(
        28, rules.whole_number(1, 100_000), "the number of most recent backups to retain"
    )
    keep_for_h: float = setting(
        0.0, rules.hours(0, 876_000), "the maximum age of a backup, in hours; 0: no age limit"
    )
    after: tuple[str, ...] = setting(
        (),
        rules.words,
        "a command to run after each backup, without a shell; {file} is replaced with the "
        "backup's path",
    )


@dataclass(frozen=True, kw_only=True)
class BbsSettings:
    port: int = setting(8889, rules.port, "the API port, for clients, brains and cells")
    raft_port: int = setting(8892, rules.port, "the Raft port, for the other BBS members")
    lease_ttl_s: float = setting(
        10.0,
        rules.seconds(1, 600),
        "the time without a heartbeat after which a cell is marked missing, in seconds",
    )
    history_changes: int = setting(
        1_000_000,
        rules.whole_number(1000, 1_000_000_000),
        "the number of past changes to retain, which limits how far back a watch can resume",
    )
    min_free_disk_mb: int = setting(
        512,
        rules.whole_number(0, 1_000_000_000),
        "the leader rejects new workloads when its free disk space is below this, in MB",
    )
    max_store_mb: int = setting(
        65_536,
        rules.whole_number(64, 16_777_216),
        "the maximum size of the store, in MB. Near this size the leader rejects new workloads; "
        "raise it and restart the member",
    )
    log_kept_entries: int = setting(
        10_000,
        rules.whole_number(100, 1_000_000),
        "the number of Raft log entries to retain for lagging members; a member that is further "
        "behind receives a snapshot",
    )
    encryption: EncryptionSettings = section(EncryptionSettings)
    backup: BackupSettings = section(BackupSettings)


@dataclass(frozen=True, kw_only=True)
class BrainSettings:
    port: int = setting(
        9016,
        rules.port,
        "the port on which BBS members forward `diegod explain` requests to the brain",
    )
    strategy: str = setting(
        "spread",
        rules.text,
        "the default placement strategy; `diegod plugin ls` lists the available ones",
    )
    starting_weight: float = setting(
        0.25,
        rules.number(0, 1000),
        "how much each starting container adds to a cell's load in the spread strategy",
    )
    binpack_weight: float = setting(
        0.0,
        rules.number(0, 1),
        "a value above 0 makes the spread strategy fill the first cells of a zone first",
    )
    starting_max: int = setting(
        0,
        rules.whole_number(0, 1_000_000),
        "the maximum number of containers that start at the same time in the cluster; 0: no limit",
    )
    rebalance_moves_max: int = setting(
        0,
        rules.whole_number(0, 1_000_000),
        "the maximum number of instances to move, one at a time, after a cell joins; 0: no "
        "automatic rebalancing",
    )
    ignored_filters: tuple[str, ...] = setting(
        (),
        rules.list_of(rules.text),
        "names of plugin filters to skip, for example one that is failing",
    )
    converge_every_s: float = setting(
        30.0,
        rules.seconds(0.1, 3600),
        "the interval between full convergence passes, in seconds; changes are handled immediately",
    )


@dataclass(frozen=True, kw_only=True)
class QuotaSettings:
    memory_mb: int = setting(
        0,
        rules.whole_number(0, 2**40),
        "the maximum memory for a domain's LRPs and running tasks together, in MB; 0: no limit",
    )
    instances: int = setting(
        0,
        rules.whole_number(0, 2**31),
        "the maximum number of LRP instances in a domain; 0: no limit",
    )
    tasks_pending: int = setting(
        1_000_000,
        rules.whole_number(0, 2**31),
        "the maximum number of pending tasks in a domain; 0: no limit",
    )


@dataclass(frozen=True, kw_only=True)
class QuotasSettings:
    # Applies where `diegod domain quota` sets no value. It must be the same for BBS and brain.
    default: QuotaSettings = section(QuotaSettings)


@dataclass(frozen=True, kw_only=True)
class ImagesSettings:
    preloaded: Mapping[str, str] = names(
        rules.text,
        'root file systems for `preloaded:NAME`, as NAME = "PATH" of a directory or a tar file',
    )
    cache_gb: int = setting(
        20,
        rules.whole_number(1, 1_000_000),
        "the size of the cache for pulled images, in GB; the least recently used image is "
        "evicted first, and never one that is in use",
    )
    mirrors: Mapping[str, tuple[str, ...]] = names(
        rules.list_of(rules.registry_path),
        "registry mirrors, as REGISTRY = [MIRROR, …]; they are tried in order before the registry",
    )
    insecure: tuple[str, ...] = setting(
        (), rules.list_of(rules.registry), "registries and mirrors to access without TLS"
    )
    ca_dir: str = setting(
        "",
        rules.optional_path,
        "a directory of CA certificates (NAME.crt) to trust for registries, in addition to the "
        "system's CAs",
    )
    credential_helpers: Mapping[str, str] = names(
        rules.credential_helper,
        "credential helpers, as REGISTRY = NAME: docker-credential-NAME supplies the registry's "
        "login, like Docker's credHelpers",
    )
    credential_store: str = setting(
        "",
        rules.optional_credential_helper,
        "the name of the credential helper for registries that have no helper or login of their "
        "own, like Docker's credsStore",
    )


@dataclass(frozen=True, kw_only=True)
class VolumesSettings:
    host: Mapping[str, HostFolder] = names(
        rules.host_folder,
        'host directories that workloads may mount, as NAME = { path = "PATH" }. Optional keys: '
        'mode = "READ_ONLY"; domains = [...] to allow only those domains; per_domain = true to '
        "give each domain only its own subdirectory",
    )
    drivers: Mapping[str, Mapping[str, object]] = names(
        rules.table_of(rules.anything),
        "volume drivers to enable in addition to the cell's local volumes, as NAME = { settings "
        "}; `diegod plugin ls` lists the available ones",
    )
    pool: str = setting(
        "",
        rules.optional_path,
        "a directory on btrfs for replicated volumes; the cell enables quotas on its file system. "
        "Empty: a preallocated, loop-mounted file in the data directory",
    )
    backup_pause_max_s: float = setting(
        5.0,
        rules.seconds(0, 120),
        "how long a backup may pause the containers that write to a volume, in seconds; "
        "0: never pause them, so backups of busy volumes are not crash-consistent",
    )
    local_backup_percent: int = setting(
        25,
        rules.whole_number(0, 75),
        "the largest share of the disk for the local backups of volumes, in percent; 0: take none, "
        "and delete the existing ones",
    )


@dataclass(frozen=True, kw_only=True)
class DownloadsSettings:
    inside: tuple[str, ...] = setting(
        (),
        rules.list_of(rules.network),
        "private networks that download and upload actions may connect to; public addresses are "
        "allowed without being listed",
    )
    cache_gb: int = setting(
        4,
        rules.whole_number(1, 1_000_000),
        "the size of the download cache, and the maximum size of one download, in GB; the least "
        "recently used download is evicted first",
    )


@dataclass(frozen=True, kw_only=True)
class NetworkSettings:
    mesh: str = setting(
        "auto",
        rules.one_of("auto", "off", "offered", "wireguard"),
        "encryption of container traffic from cells and routers to other machines. `auto`: "
        "encrypt if either machine has a public address. `wireguard`: always encrypt. `offered`: "
        "encrypt if the other machine supports it. `off`: never encrypt",
    )
    mesh_port: int = setting(51_820, rules.port, "the UDP port for WireGuard")
    vxlan_port: int = setting(
        8473,
        rules.fixed_port,
        "the UDP port for VXLAN, which carries container traffic between machines",
    )
    vxlan_over_public: bool = setting(
        False,
        rules.boolean,
        "allow VXLAN to and from public addresses, although it has neither encryption nor "
        "authentication. The mesh mode `auto` then means `off`. Set it on all machines, and only "
        "if you trust the network between them",
    )
    isolate_domains: bool | None = setting(
        None,
        rules.auto_or(rules.boolean),
        "on BBS members: apply `diegod domain isolate`, which also closes shared networks, to "
        "every domain that has no setting of its own. It applies while any member has it set to "
        "true. `auto`: follow the other members. Otherwise, new domains have the default isolation",
    )
    manage_firewall: bool = setting(
        True,
        rules.boolean,
        "whether a cell adds iptables rules that accept its containers' traffic if the host's "
        "firewall drops packets by default, as it does with ufw or Docker",
    )
    container_ranges: tuple[str, ...] = setting(
        DEFAULT_CONTAINER_RANGES,
        rules.container_ranges,
        "the address ranges from which the BBS allots a container subnet to each cell, in order of "
        "preference. Set the same value on every BBS member. Cells retain their subnets after a "
        "change",
    )


@dataclass(frozen=True, kw_only=True)
class CellSettings:
    port: int = setting(
        1801,
        rules.port,
        "the port on which BBS members connect to the cell to relay container output",
    )
    backends: tuple[str, ...] = setting(
        ("runc",),
        rules.list_of(rules.text),
        "container backends in order of preference; a workload that chooses none uses the first "
        "one that supports its rootfs",
    )
    placement_tags: tuple[str, ...] = setting(
        (), rules.list_of(rules.tag), "tags that a workload must have to run on this cell"
    )
    optional_placement_tags: tuple[str, ...] = setting(
        (),
        rules.list_of(rules.tag),
        "tags that this cell provides, but does not require a workload to have",
    )
    memory_mb: int | None = setting(
        None,
        rules.auto_or(rules.whole_number(16, 2**32 - 1)),
        'the memory that all containers together can reserve and use, in MB; "auto": 90 % of the '
        "host's memory, but the host retains at least 320 MB (a third, if it has under 960 MB)",
    )
    disk_mb: int | None = setting(
        None,
        rules.auto_or(rules.whole_number(16, 2**32 - 1)),
        'the disk space that containers can reserve, in MB; "auto": 90 % of the most free '
        "space that the cell has found at a start",
    )
    min_free_disk_mb: int = setting(
        512,
        rules.whole_number(0, 1_000_000_000),
        "when free disk space is below this, in MB, the cell removes unused images, downloads "
        "and old logs, and then stops accepting workloads; builds stop up to 512 MB earlier",
    )
    max_containers: int = setting(
        250, rules.whole_number(1, 65_536), "the maximum number of containers on this cell"
    )
    cpu_percent: int = setting(
        0,
        rules.whole_number(0, 2**32 - 1),
        "the maximum sum of `cpu_percent` over all containers, where 100 is one CPU; 0: no limit",
    )
    max_pids: int = setting(
        0,
        rules.whole_number(0, 2**32 - 1),
        "the maximum sum of `max_pids` over all containers; 0: no limit",
    )
    kept_output_days: int = setting(
        7,
        rules.whole_number(1, 3650),
        "how many days the log of a removed instance is retained after its last line",
    )
    kept_output_mb: int = setting(
        2048,
        rules.whole_number(1, 2**32 - 1),
        "the disk space for logs of removed containers, in MB; the oldest logs are deleted first",
    )
    host_ports: PortRange = setting(
        PortRange(61_000, 62_999),
        rules.port_range,
        "the range of host ports that are assigned to container ports",
    )
    container_subnet: str | None = setting(
        None,
        rules.auto_or(rules.subnet),
        'the subnet for container addresses; "auto": a /23 that overlaps no route of this host',
    )
    router: bool = setting(
        False, rules.boolean, "also run a router (ingress) in the cell, configured by [router]"
    )
    exec_domains: tuple[str, ...] = setting(
        (),
        rules.list_of(rules.text),
        "domains whose operators may run processes directly on this host with the exec backend; "
        '"*": all domains',
    )
    rootfs_paths: Mapping[str, HostFolder] = names(
        rules.host_folder,
        "host directories from which operators may use a dir:, oci: or archive rootfs, as NAME = "
        '{ path = "PATH" }. Add domains = [...] to allow only those domains. Admins may use any '
        "path",
    )
    protected_paths: tuple[str, ...] = setting(
        (),
        rules.list_of(rules.optional_path),
        "host directories and files that no grant includes, in addition to those of diegod",
    )
    images: ImagesSettings = section(ImagesSettings)
    volumes: VolumesSettings = section(VolumesSettings)
    downloads: DownloadsSettings = section(DownloadsSettings)


@dataclass(frozen=True, kw_only=True)
class AcmeDnsSettings:
    provider: str = setting(
        "",
        rules.optional_dns_provider,
        "the lego DNS provider that validates wildcard certificates (DNS-01), such as "
        "digitalocean; `lego dnshelp` lists them. Empty: no wildcard certificates",
    )
    credentials_file: str = setting(
        "",
        rules.optional_path,
        "a file with the provider's variables, one NAME=VALUE per line; lego gets no others",
    )
    wildcards: tuple[str, ...] = setting(
        (),
        rules.list_of(rules.wildcard_name),
        "the wildcard certificates that routers may order, such as *.example.com; empty: only "
        "those for `[router] domain`",
    )
    resolvers: tuple[str, ...] = setting(
        (),
        rules.list_of(rules.address),
        "the DNS resolvers that lego queries, as HOST:PORT; empty: those of the system",
    )
    check_propagation: bool = setting(
        True,
        rules.boolean,
        "wait until all authoritative DNS servers have the challenge record",
    )
    timeout_s: float = setting(
        600.0,
        rules.seconds(1, 7200),
        "the maximum duration of one order, including DNS propagation",
    )


@dataclass(frozen=True, kw_only=True)
class AcmeSettings:
    email: str = setting(
        "",
        rules.optional_email,
        "the e-mail address of the ACME account that obtains TLS certificates for the host names "
        "of routes; empty: no automatic HTTPS",
    )
    server: str = setting(
        "https://acme-v02.api.letsencrypt.org/directory",
        rules.text,
        "the directory URL of the ACME CA",
    )
    ca_file: str = setting(
        "",
        rules.optional_path,
        "a CA certificate to trust for the ACME server, if the system does not trust it",
    )
    automatic_per_week: int = setting(
        20,
        rules.whole_number(0, 100_000),
        "the maximum number of new certificates in seven days for the automatic host names of "
        "`[router] domain`; renewals do not count. 0: these names get no certificates",
    )
    dns: AcmeDnsSettings = section(AcmeDnsSettings)


@dataclass(frozen=True, kw_only=True)
class RouterSettings:
    emitters: Mapping[str, Mapping[str, object]] = names(
        rules.table_of(rules.anything),
        "route emitters, which configure the reverse proxy, as NAME = { settings }; `diegod "
        "plugin ls` lists the available ones. Empty: haproxy",
    )
    domain: str = setting(
        "",
        rules.optional_domain,
        "the base domain of automatic host names: with apps.example.com, each pushed web app and "
        "each LRP with `automatic_hostname` is reachable as NAME.apps.example.com",
    )
    certificates: str = setting(
        "",
        rules.optional_path,
        "a directory of TLS certificates for HTTPS, each a NAME.pem with its key; empty: none",
    )
    floating_addresses: tuple[str, ...] = setting(
        (),
        rules.floating_addresses,
        "unused IP addresses that the routers share through keepalived. One router holds each "
        "address, and another takes over if it fails. The routers need a shared layer-2 network",
    )
    floating_interface: str = setting(
        "",
        rules.optional_interface,
        "the network interface for `floating_addresses`; empty: the one whose network contains "
        "the address",
    )
    acme: AcmeSettings = section(AcmeSettings)


@dataclass(frozen=True, kw_only=True)
class TelemetrySettings:
    metrics: str = setting(
        "127.0.0.1:8890",
        rules.optional_address,
        "the address that serves /metrics, /livez, /readyz and /healthz; empty: disabled",
    )
    log_to: str = setting(
        "stderr",
        rules.log_target,
        "the destination of diegod's own log. Under systemd, stderr goes to the journal. "
        "file:/DIRECTORY writes one file per role",
    )
    container_logs_to: str = setting(
        "",
        rules.container_log_target,
        "a syslog or Loki server to which cells also send the logs of containers; empty: none",
    )
    log_format: str = setting(
        "json",
        rules.one_of("json", "console"),
        "the format of diegod's own log; `console` is human-readable",
    )
    log_level: str = setting(
        "info", rules.one_of("debug", "info", "warning", "error"), "the lowest level that is logged"
    )


@dataclass(frozen=True, kw_only=True)
class DashboardSettings:
    listen: str = setting(
        "",
        rules.optional_loopback,
        "the loopback address that `diegod dashboard` listens on; empty: a free port",
    )


@dataclass(frozen=True, kw_only=True)
class AlertsSettings:
    to: tuple[str, ...] = setting(
        (),
        rules.list_of(rules.alert_address),
        "addresses to which the active brain sends alert notifications, such as "
        "mailto:ops@example.com or https://…",
    )
    to_file: str = setting(
        "",
        rules.optional_path,
        "a file with more notification addresses, one per line; these may contain passwords",
    )


@dataclass(frozen=True, kw_only=True)
class Settings:
    """All settings of `diegod.toml`."""

    roles: tuple[str, ...] = setting(
        (), rules.list_of(rules.one_of(*ROLES)), "the roles that `diegod` starts on this machine"
    )
    cluster: ClusterSettings = required_section(ClusterSettings)
    node: NodeSettings = required_section(NodeSettings)
    tls: TlsSettings = section(TlsSettings)
    bbs: BbsSettings = section(BbsSettings)
    brain: BrainSettings = section(BrainSettings)
    quota: QuotasSettings = section(QuotasSettings)
    network: NetworkSettings = section(NetworkSettings)
    cell: CellSettings = section(CellSettings)
    router: RouterSettings = section(RouterSettings)
    telemetry: TelemetrySettings = section(TelemetrySettings)
    dashboard: DashboardSettings = section(DashboardSettings)
    alerts: AlertsSettings = section(AlertsSettings)
    # Settings by backend name. Each backend's plugin validates its own.
    backends: Mapping[str, Mapping[str, object]] = names(rules.table_of(rules.anything))


def contradictions(settings: Settings) -> list[tuple[tuple[str, ...], str]]:
    """Report conflicts between settings, as (path of the key, message)."""
    found: list[tuple[tuple[str, ...], str]] = []
    roles = settings.roles
    if roles and "bbs" not in roles and not settings.cluster.endpoints:
        message = f"is required for {' and '.join(roles)}: list the addresses of the BBS members"
        found.append((("cluster", "endpoints"), message))
    bind, advertise = settings.node.bind, settings.node.advertise
    if rules.is_wildcard(bind) and not advertise:
        message = (
            f'is required because bind is "{bind}": set the address that other machines connect to'
        )
        found.append((("node", "advertise"), message))
    if rules.is_wildcard(advertise):
        message = (
            f"{advertise} is a wildcard address: set the address that other machines connect to"
        )
        found.append((("node", "advertise"), message))
    if not settings.cell.backends:
        found.append((("cell", "backends"), 'must not be empty: use ["runc"], or omit it'))
    for registry in settings.cell.images.mirrors:
        try:
            rules.registry(registry)
        except ValueError as error:
            found.append((("cell", "images", "mirrors", registry), str(error)))
    for name in settings.cell.volumes.host:
        if not is_directory_name(name):
            message = "is not a valid name (A–Z a–z 0–9 . _ -, starting with a letter or digit)"
            found.append((("cell", "volumes", "host", name), message))
    for key, path in (("data_dir", settings.node.data_dir), ("run_dir", settings.node.run_dir)):
        if not rules.is_absolute(path):
            found.append((("node", key), f'"{path}" is not an absolute path'))
    found += _dns_conflicts(settings.router)
    return found + _key_conflicts(settings.bbs.encryption)


def _dns_conflicts(router: RouterSettings) -> list[tuple[tuple[str, ...], str]]:
    section, dns = ("router", "acme", "dns"), router.acme.dns
    if dns == AcmeDnsSettings():
        return []
    if not dns.provider:
        return [((*section, "provider"), "is required: `lego dnshelp` lists the providers")]
    if not router.acme.email:
        return [(("router", "acme", "email"), "is required with [router.acme.dns]")]
    if not dns.wildcards and not router.domain:
        message = 'is required unless [router] domain is set: use a list like ["*.example.com"]'
        return [((*section, "wildcards"), message)]
    return []


def _key_conflicts(
    encryption: EncryptionSettings,
) -> list[tuple[tuple[str, ...], str]]:
    section = ("bbs", "encryption")
    found: list[tuple[tuple[str, ...], str]] = []
    if encryption.active_key and encryption.active_key not in encryption.keys:
        message = f'"{encryption.active_key}" is not defined: add it to [bbs.encryption] keys'
        found.append(((*section, "active_key"), message))
    for name, path in encryption.keys.items():
        try:
            rules.optional_key_name(name)
        except ValueError as error:
            found.append(((*section, "keys", name), str(error)))
        if not rules.is_absolute(path):
            found.append(((*section, "keys", name), f'"{path}" is not an absolute path'))
    return found
