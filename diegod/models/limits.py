"""How large and how many: every number that admission enforces, in one place.

The comments are what `docs/reference/limits.md` says. Does not belong here: defaults
(`defaults.py`) and the rules that use these numbers (`field_rules.py`).
"""

KIB = 1024
MINUTE_MS = 60 * 1000
HOUR_MS = 60 * MINUTE_MS
DAY_MS = 24 * HOUR_MS

#: A guid, a domain, a tag or a name: they are keys of the store, whose longest key is 511 bytes.
NAME_BYTES_MAX = 128
ROOTFS_BYTES_MAX = 1024  # `rootfs`
ANNOTATION_BYTES_MAX = 10 * KIB  # `annotation`
PATH_BYTES_MAX = 4096  # a path in a container, or of a URL
#: One argument or one NAME=VALUE: the kernel takes 128 KiB, with the NUL at its end.
ARGUMENT_BYTES_MAX = 128 * KIB - 1
METRIC_TAG_VALUE_BYTES_MAX = 256  # a value in `metric_tags`
#: A whole definition. A log entry holds 512 KiB, and others are to fit beside it.
DEFINITION_BYTES_MAX = 256 * KIB
FAILURE_REASON_BYTES_MAX = 1024  # what is kept of the reason why a task failed
RESULT_BYTES_MAX = 10 * KIB  # what is kept of a task's result file: its beginning
REGISTRY_USER_BYTES_MAX = 256  # the user of a registry
REGISTRY_PASSWORD_BYTES_MAX = 16 * KIB  # the password or token of a registry
SECRET_BYTES_MAX = 64 * KIB  # all values of a secret together
URL_BYTES_MAX = 2 * KIB  # `completion_callback_url`
HEADER_BYTES_MAX = 8 * KIB  # the value of one of `headers`
CRON_BYTES_MAX = 256  # `cron`
DISPATCH_PAYLOAD_BYTES_MAX = 64 * KIB  # what a task is dispatched with
#: The name of a schedule: its tasks are called after it, and their slot or what dispatched them.
SCHEDULE_NAME_BYTES_MAX = NAME_BYTES_MAX - 28

ACTIONS_MAX = 64  # actions of a definition that one `action`, `setup` or sidecar holds
SIDECARS_MAX = 16  # `sidecars` of an LRP
HEADERS_MAX = 32  # `headers` of a download or an upload
ARGUMENTS_MAX = 1000  # arguments of a program
ENVIRONMENT_VARIABLES_MAX = 1000  # environment variables of a definition or an action
TAGS_MAX = 64  # `placement_tags`, and `metric_tags`
PORTS_MAX = 32  # ports of an LRP
ROUTES_MAX = 100  # routes of an LRP
HOSTNAME_BYTES_MAX = 253  # of a route, as DNS has it
ROUTE_PATH_BYTES_MAX = 1024  # of a route
PARAMETERS_MAX = 64  # parameters of a schedule
CHECKS_MAX = 16  # checks of a kind: liveness, startup, readiness
GROUPS_MAX = 32  # `container.groups`
EGRESS_RULES_MAX = 64  # `egress_rules`, and what one of them names
MOUNTED_FILES_MAX = 32  # `volume_mounted_files`
VOLUME_MOUNTS_MAX = 32  # `volume_mounts`
PLUGIN_SETTINGS_MAX = 64  # `settings` of a check of a plugin
DEPENDENCIES_MAX = 32  # what one task or LRP may wait for
STEPS_MAX = 32  # steps of a schedule
RETRIES_MAX = 10  # `retries` of a schedule
INSTANCES_MAX = 10_000  # instances of an LRP
SECRET_KEYS_MAX = 64  # keys of a secret
SECRET_VERSIONS_KEPT = 10  # versions of a secret that are kept, the latest
SECRET_REFERENCES_MAX = 64  # `secrets` of a definition
IMPORTED_IMAGES_MAX = 1000  # images that the cluster keeps itself
IMPORTED_IMAGE_GIB_MAX = 64  # all layers of an image that is imported

PORT_MIN, PORT_MAX = 1, 65_535
CPU_WEIGHT_MIN, CPU_WEIGHT_MAX = 1, 100
#: `memory_mb`: less does not hold a C runtime, and a kill at the start looks like a broken program.
MEMORY_MB_MIN = 4
MEMORY_MB_MAX = 16 * 1024 * 1024  # `memory_mb`
DISK_MB_MAX = 1024 * 1024 * 1024  # `disk_mb`
CPU_PERCENT_MAX = 102_400  # `container.cpu_percent`
SHM_MB_MAX = MEMORY_MB_MAX  # `container.shm_mb`
QUOTA_MEMORY_MB_MAX = 2**40  # the quota of a domain
DOMAIN_HOSTNAMES_MAX = 1000  # host names and wildcards that are granted to one domain
PRIORITY_MAX = 100  # `priority`
PIDS_MAX = 4_194_304  # `max_pids`
CONSTRAINTS_MAX = 32  # `placement.constraints` and `placement.preferences` together
PREFERENCE_WEIGHT_MAX = 1000  # `weight` of a preference
PLACEMENT_ATTEMPTS_MAX = 1000  # `max_placement_attempts`
FAILURE_THRESHOLD_MAX = 1000  # `failure_threshold` of a check
RESTARTS_MAX = 1_000_000  # `immediate_restarts` and `max_restarts`

START_DEADLINE_MS_MAX = 30 * DAY_MS  # `start_deadline_ms` of a task
EXECUTION_TIMEOUT_MS_MAX = 365 * DAY_MS  # `execution_timeout_ms` of a task
RETENTION_MS_MAX = 365 * DAY_MS  # `retention_ms` of a task
CALLBACK_BACKOFF_MS_MIN = 100  # pauses between two tries of a callback
CALLBACK_GIVE_UP_MS_MAX = 365 * DAY_MS  # `give_up_after_ms` of a callback
LATE_MS_MAX = 7 * DAY_MS  # `late_ms` of a schedule
#: `ttl_s` of a domain: ten years; what is to hold longer is said with 0, for ever.
DOMAIN_TTL_S_MAX = 10 * 366 * DAY_MS // 1000
USER_DOMAINS_MAX = 100  # `domains` of a user
START_TIMEOUT_MS_MAX = DAY_MS  # `start_timeout_ms` of an LRP
STOP_TIMEOUT_MS_MAX = HOUR_MS  # `stop_timeout_ms`
DRAIN_MS_MAX = HOUR_MS  # `drain_ms`
BACKOFF_MS_MAX = DAY_MS  # pauses before restarts, retries of a schedule, tries of a callback
RESET_AFTER_MS_MAX = 30 * DAY_MS  # `reset_after_ms` of a crash policy
DRAIN_DEADLINE_MS = 10 * MINUTE_MS  # how long `cell drain` takes at most, unless it says otherwise
DRAIN_DEADLINE_MS_MAX = 30 * DAY_MS  # the longest deadline of a drain
#: `interval_ms` of a check: more often, a cell with many containers would do little else.
CHECK_INTERVAL_MS_MIN = 10
CHECK_INTERVAL_MS_MAX = DAY_MS  # `interval_ms` of a check
CHECK_TIMEOUT_MS_MAX = HOUR_MS  # `timeout_ms` of a check
MIN_HEALTHY_MS_MAX = DAY_MS  # `min_healthy_ms` of an update
#: `progress_deadline_ms` of an update: sooner no rootfs is unpacked.
PROGRESS_DEADLINE_MS_MIN = 1000
PROGRESS_DEADLINE_MS_MAX = 30 * DAY_MS  # `progress_deadline_ms` of an update

#: Files that people write: nothing larger is read, nor anything deeper or fuller made of one.
SPEC_FILE_BYTES_MAX = 64 * KIB * KIB  # a spec file
SETTINGS_FILE_BYTES_MAX = KIB * KIB  # `diegod.toml`
ENVIRONMENT_FILE_BYTES_MAX = KIB * KIB  # a file for `--env-file`
#: Values in a spec file: a few repeated anchors can stand for billions.
DOCUMENT_VALUES_MAX = 200_000
#: A spec file or a Compose project, with each alias, variable and referenced file expanded.
EXPANDED_BYTES_MAX = 128 * KIB * KIB
#: Values that aliases, `extends` and `include` repeat, in one spec file or Compose project.
REPEATED_VALUES_MAX = 2_000_000
#: The values of one environment file, with their variables expanded.
EXPANDED_ENVIRONMENT_BYTES_MAX = 16 * KIB * KIB
DOCUMENT_DEPTH_MAX = 64  # lists and mappings within one another, in a spec file
