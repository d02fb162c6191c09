"""All size and count limits that validation enforces.

The comments in this file appear in `docs/reference/limits.md`. Default values are in
`validation.defaults`, and the rules that apply the limits are in `validation.field_rules`.
"""

KIB = 1024
MINUTE_MS = 60 * 1000
HOUR_MS = 60 * MINUTE_MS
DAY_MS = 24 * HOUR_MS

#: Length of a guid, domain, tag or name. They are store keys, which have at most 511 bytes.
NAME_BYTES_MAX = 128
ROOTFS_BYTES_MAX = 1024  # `rootfs`
ANNOTATION_BYTES_MAX = 10 * KIB  # `annotation`
PATH_BYTES_MAX = 4096  # a path in a container or in a URL
#: One argument or one NAME=VALUE. The kernel accepts 128 KiB, including the terminating NUL.
ARGUMENT_BYTES_MAX = 128 * KIB - 1
METRIC_TAG_VALUE_BYTES_MAX = 256  # a value in `metric_tags`
#: A whole definition. A log entry holds 512 KiB, and must also fit other commands.
DEFINITION_BYTES_MAX = 256 * KIB
FAILURE_REASON_BYTES_MAX = 1024  # a task's failure reason; longer ones are truncated
RESULT_BYTES_MAX = 10 * KIB  # a task's result file; longer ones are truncated
REGISTRY_USER_BYTES_MAX = 256  # the user name of a registry login
REGISTRY_PASSWORD_BYTES_MAX = 16 * KIB  # the password or token of a registry login
SECRET_BYTES_MAX = 64 * KIB  # all values of a secret together
URL_BYTES_MAX = 2 * KIB  # `completion_callback_url`
HEADER_BYTES_MAX = 8 * KIB  # a value in `headers`
CRON_BYTES_MAX = 256  # `cron`
DISPATCH_PAYLOAD_BYTES_MAX = 64 * KIB  # the payload of a dispatched task
#: The name of a schedule. Its tasks' guids consist of this name and a slot time or dispatch ID.
SCHEDULE_NAME_BYTES_MAX = NAME_BYTES_MAX - 28

ACTIONS_MAX = 64  # nested actions in one `action`, `setup` or sidecar
SIDECARS_MAX = 16  # `sidecars` of an LRP
HEADERS_MAX = 32  # `headers` of a download or an upload
ARGUMENTS_MAX = 1000  # arguments of a command
ENVIRONMENT_VARIABLES_MAX = 1000  # environment variables of a definition or an action
TAGS_MAX = 64  # entries in `placement_tags` or in `metric_tags`
PORTS_MAX = 32  # ports of an LRP
PUBLISHED_RANGES_MAX = 256  # entries in `published_ports`; a range is one entry
PUBLISHED_PORTS_MAX = 20_000  # ports in all entries of `published_ports`
PUBLISHED_IPV6_PORTS_MAX = 100  # those of them that are bound to an IPv6 address
FLOATING_ADDRESSES_MAX = 8  # floating addresses of a router
ALIASES_MAX = 32  # `aliases` of an LRP
EXTRA_HOSTS_MAX = 64  # `extra_hosts`
NETWORKS_MAX = 16  # `networks`
CONTAINER_HOSTNAME_BYTES_MAX = 63  # `hostname`
ROUTES_MAX = 100  # routes of an LRP
HOSTNAME_BYTES_MAX = 253  # the host name of a route, an alias or an extra host (the DNS limit)
ROUTE_PATH_BYTES_MAX = 1024  # the path of a route
#: All routes of an LRP, with their headers and error pages. A log entry holds them twice.
ROUTES_BYTES_MAX = 192 * KIB
ROUTE_HEADERS_MAX = 32  # `request_headers` of a route, and its `response_headers`
ROUTE_HEADERS_BYTES_MAX = 8 * KIB  # all `request_headers` of a route, and all `response_headers`
ROUTE_NETWORKS_MAX = 1000  # `allow_from` of a route
#: `timeout_ms` and `websocket_timeout_ms` of a route. HAProxy accepts less than 25 days.
ROUTE_TIMEOUT_MS_MAX = 24 * DAY_MS
HSTS_MS_MAX = 3650 * DAY_MS  # `hsts_ms` of a route
BODY_MB_MAX = 1024 * 1024  # `max_body_mb` of a route
RATE_REQUESTS_MAX = 1_000_000  # `rate_limit.requests` of a route
RATE_PERIOD_MS_MIN = 1000  # `rate_limit.period_ms` of a route
RATE_PERIOD_MS_MAX = DAY_MS  # `rate_limit.period_ms` of a route
ERROR_PAGE_BYTES_MAX = 48 * KIB  # one page in `error_pages` of a route
PARAMETERS_MAX = 64  # parameters of a schedule
CHECK_HEADERS_MAX = 32  # `headers` of an HTTP check
CHECK_STATUSES_MAX = 32  # `statuses` of an HTTP check
CHECKS_MAX = 16  # health checks of each type: liveness, startup and readiness
GROUPS_MAX = 32  # `container.groups`
DEVICES_MAX = 128  # `container.devices`; a directory of devices is one entry
SYSCTLS_MAX = 128  # `container.sysctls`
EGRESS_RULES_MAX = 64  # `egress_rules`, and the destinations or ports of one rule
MOUNTED_FILES_MAX = 32  # `volume_mounted_files`
DOCKERFILE_IMAGES_MAX = 100  # different images that a Dockerfile uses on a builder cell
VOLUME_MOUNTS_MAX = 128  # `volume_mounts`
PLUGIN_SETTINGS_MAX = 64  # `settings` of a plugin check
DOMAIN_JOBS_MAX = 1000  # job results that a domain retains
DEPENDENCIES_MAX = 32  # dependencies (`depends_on`) of a task or an LRP
APP_NAME_BYTES_MAX = 63  # the name of an app, or of a process type
DOMAIN_APPS_MAX = 1000  # apps of a domain
#: Retained releases of an app. The current release and the one that it replaced are also retained.
APP_RELEASES_KEPT = 20
RELEASE_BYTES_MAX = 256 * KIB  # a release of an app, with its variables
RELEASE_DESCRIPTION_BYTES_MAX = 1024  # the description of a release; longer ones are truncated
APP_EXPIRY_MS_MAX = 3650 * DAY_MS  # `push --expires`
APP_PROCESS_TYPES_MAX = 32  # process types of an app
APP_SCHEDULES_MAX = 64  # schedules of an app
APP_DATABASES_MAX = 16  # `databases` of an app's manifest
GENERATED_SECRET_BYTES_MIN = 8  # the random bytes of a generated secret
GENERATED_SECRET_BYTES_MAX = 256  # the random bytes of a generated secret
GIT_PREVIEWS_MAX = 10  # previews of an app at one time
GIT_UNPOSTED_STATUSES_MAX = 100  # commit statuses that wait for the server; older ones are dropped
GIT_PATTERNS_MAX = 16  # patterns of the branches that get previews
GIT_BRANCHES_MAX = 500  # branches that match those patterns; with more, previews are not updated
GIT_BRANCH_BYTES_MAX = 200  # the name of a branch; a longer one gets no preview
GIT_PREVIEW_RECORDS_MAX = 32  # volumes, secrets and databases that a preview creates
GIT_REMOTE_BYTES_MAX = 16 * KIB  # a repository's URL, token, keys and CA file together
GIT_FLAGS_BYTES_MAX = 64 * KIB  # the flags of `app connect` and `app previews` together
GIT_WEBHOOK_BYTES_MAX = KIB * KIB  # the body of a webhook
GIT_WEBHOOKS_PER_MINUTE_MAX = 300  # webhooks from one address to one router in a minute
DATABASE_BINDINGS_MAX = 48  # bindings of one database
DATABASE_CONFIGURATION_BYTES_MAX = 16 * 1024  # the settings and extensions of a database
DATABASE_NAME_BYTES_MAX = 48  # the name of a database
APP_SCHEDULE_NAME_BYTES_MAX = 40  # the name of an app's schedule
APP_SCHEDULE_COMMAND_BYTES_MAX = 4 * KIB  # the command of an app's schedule
MANIFEST_APPLICATIONS_MAX = 100  # `applications` of a Cloud Foundry manifest
ARRAY_SIZE_MAX = 100_000  # elements of a task array
ARRAY_INDEX_MAX = 999_999_999  # an index of a task array
#: The name of a task array. The names of its elements consist of this name and an index.
ARRAY_NAME_BYTES_MAX = NAME_BYTES_MAX - 10
ARRAY_PENDING_MAX = 1000  # pending elements of a task array; the others are created later
ARRAY_BATCH_MAX = 200  # elements of a task array that one command creates, cancels or deletes
STEPS_MAX = 32  # steps of a schedule
RETRIES_MAX = 10  # `retries` of a schedule
INSTANCES_MAX = 10_000  # instances of an LRP
LRPS_MAX = 60_000  # LRPs of a cluster, each of which has a virtual IP
SECRET_KEYS_MAX = 64  # keys of a secret
SECRET_VERSIONS_KEPT = 10  # retained versions of a secret; older ones are removed
SECRET_REFERENCES_MAX = 64  # `secrets` of a definition
BASIC_AUTH_PASSWORD_BYTES_MAX = 128  # a password for the basic authentication of a route
BASIC_AUTH_BCRYPT_COST_MAX = 10  # cost of a bcrypt hash for basic authentication
BASIC_AUTH_SHA_ROUNDS_MAX = 50_000  # rounds of a SHA-crypt hash for basic authentication
BASIC_AUTH_LOAD_MS_MAX = 2048  # estimated time to compute all password hashes of one secret
BASIC_AUTH_DOMAIN_LOAD_MS_MAX = 4096  # estimated time to compute all password hashes of a domain
DOMAIN_MAINTENANCE_MAX = 256  # host names and routes of a domain that are in maintenance mode
MAINTENANCE_ALLOW_FROM_MAX = 64  # addresses that reach a route in maintenance mode
IMPORTED_IMAGES_MAX = 1000  # imported images in the cluster
IMPORTED_IMAGE_GIB_MAX = 64  # total size of an imported image's layers
LAYER_GIB_MAX = 16  # total size of a local file or directory that a Compose file mounts
LAYER_FILES_MAX = 500_000  # files in a local directory that a Compose file mounts
SOURCE_MIB_MAX = 1024  # total size of the files that `diegod push` uploads
SOURCE_FILES_MAX = 100_000  # files and directories that `diegod push` uploads
SOURCE_TEXT_MIB_MAX = 64  # a source file that a builder reads, such as a lock file
IGNORE_FILE_BYTES_MAX = 1024 * KIB  # a .gitignore, .cfignore or .dockerignore file
SYSTEM_PACKAGES_MAX = 500  # packages in an Aptfile
DOMAIN_BUILT_IMAGES_MAX = 2000  # built images that a domain's releases and workloads refer to
OUTPUT_FILES_MAX = 1_000_000  # files in the directory of a task's `output_image`
OUTPUT_PATH_BYTES_MAX = 2048  # a path in the directory of a task's `output_image`
OUTPUT_DEPTH_MAX = 128  # components of a path in the directory of a task's `output_image`
TASK_CACHE_GIB_MAX = 10  # size of a `cache` mount that a cell retains
CELL_TASK_CACHES_GIB_MAX = 30  # total size of the unused `cache` mounts that a cell retains
TASK_CACHE_UNUSED_MS_MAX = 30 * DAY_MS  # time for which a cell retains an unused `cache` mount
DOMAIN_LAYERS_MAX = 2000  # file layers (uploaded files and directories) of a domain

PORT_MIN, PORT_MAX = 1, 65_535
CPU_WEIGHT_MIN, CPU_WEIGHT_MAX = 1, 100
#: `memory_mb`. With less, the process is killed at startup, which looks like a broken command.
MEMORY_MB_MIN = 4
MEMORY_MB_MAX = 16 * 1024 * 1024  # `memory_mb`
DISK_MB_MAX = 1024 * 1024 * 1024  # `disk_mb`
CPU_PERCENT_MAX = 102_400  # `container.cpu_percent`
SHM_MB_MAX = MEMORY_MB_MAX  # `container.shm_mb`
QUOTA_MEMORY_MB_MAX = 2**40  # the memory quota of a domain
DOMAIN_HOSTNAMES_MAX = 1000  # host names and wildcards that are granted to one domain
DOMAIN_ALLOW_RULES_MAX = 256  # allow rules of one domain
BACKUP_DESTINATION_BYTES_MAX = 256 * KIB  # the address and credentials of a backup repository
SETTING_BYTES_MAX = 64 * KIB  # the values of a cluster-wide setting, for one domain and cell
SETTING_CELLS_MAX = 1000  # cells in one `config set` or `config unset`
HOST_PATH_MOUNTS_MAX = 256  # file systems that are mounted below one granted host path
PRIORITY_MAX = 100  # `priority`
PIDS_MAX = 4_194_304  # `max_pids`
UNRESERVED_PIDS_MAX = 16_384  # processes and threads of a container with `max_pids: 0`
CONSTRAINTS_MAX = 32  # `placement.constraints` and `placement.preferences` together
PLACEMENT_PARAMETERS_MAX = 16  # `placement.parameters`
PLACEMENT_PARAMETER_BYTES_MAX = 256  # the value of one of them
PREFERENCE_WEIGHT_MAX = 1000  # `weight` of a preference
PLACEMENT_ATTEMPTS_MAX = 1000  # `max_placement_attempts`
FAILURE_THRESHOLD_MAX = 1000  # `failure_threshold` of a check
RESTARTS_MAX = 1_000_000  # `immediate_restarts` and `max_restarts`

START_DEADLINE_MS_MAX = 30 * DAY_MS  # `start_deadline_ms` of a task
EXECUTION_TIMEOUT_MS_MAX = 365 * DAY_MS  # `execution_timeout_ms` of a task
RETENTION_MS_MAX = 365 * DAY_MS  # `retention_ms` of a task
CALLBACK_BACKOFF_MS_MIN = 100  # the delay between two attempts of a callback
CALLBACK_GIVE_UP_MS_MAX = 365 * DAY_MS  # `give_up_after_ms` of a callback
LATE_MS_MAX = 7 * DAY_MS  # `late_ms` of a schedule
#: `ttl_s` of a domain: ten years. Use 0 for no expiry.
DOMAIN_TTL_S_MAX = 10 * 366 * DAY_MS // 1000
USER_DOMAINS_MAX = 100  # `domains` of a user
USER_CREDENTIALS_MAX = 1000  # unexpired credentials, or certificates, of a user (revoked ones too)
USER_IDENTITIES_MAX = 100  # `--email`, `--group` and `--subject` of a user, together
USER_IDENTITY_BYTES_MAX = 256  # one e-mail address, group or subject of a user
SIGN_IN_S = 12 * 3600  # the lifetime of a sign-in to the dashboard, or of `diegod login`
SIGN_IN_LINK_S = 15 * 60  # the time in which a link of `diegod user link` must be used
SIGN_IN_REQUESTS_PER_MINUTE_MAX = 30  # sign-in requests of one client address, at each router
DASHBOARD_REQUESTS_PER_MINUTE_MAX = 6000  # other dashboard requests of one client address
DASHBOARD_SESSIONS_MAX = 200  # sign-ins that use one member's dashboard at the same time
DASHBOARD_SESSION_REQUESTS_MAX = 50  # open requests of one sign-in; a browser tab has a few
LOG_STORY_INDEXES_MAX = 20  # indexes of an LRP whose previous logs are shown without a period
DASHBOARD_LOG_INSTANCES_MAX = 200  # instances whose logs the dashboard merges
CREDENTIAL_TTL_S_MIN = 60  # `--ttl` of `diegod user credentials`
CREDENTIAL_TTL_S_MAX = 365 * DAY_MS // 1000  # `--ttl` of `diegod user credentials`
CREDENTIAL_DESCRIPTION_CHARS_MAX = 200  # `--description` of `diegod user credentials`
START_TIMEOUT_MS_MAX = DAY_MS  # `start_timeout_ms` of an LRP
STOP_TIMEOUT_MS_MAX = HOUR_MS  # `stop_timeout_ms`
DRAIN_MS_MAX = HOUR_MS  # `drain_ms` and `drain_timeout_ms`
BACKOFF_MS_MAX = DAY_MS  # the delay before a restart, a schedule's retry or a callback attempt
RESET_AFTER_MS_MAX = 30 * DAY_MS  # `reset_after_ms` of a crash policy
DRAIN_DEADLINE_MS = 10 * MINUTE_MS  # the default deadline of `cell drain`
DRAIN_DEADLINE_MS_MAX = 30 * DAY_MS  # the maximum deadline of `cell drain`
#: `interval_ms` of a check. More frequent checks would overload a cell with many containers.
CHECK_INTERVAL_MS_MIN = 10
CHECK_INTERVAL_MS_MAX = DAY_MS  # `interval_ms` of a check
CHECK_TIMEOUT_MS_MAX = HOUR_MS  # `timeout_ms` of a check
MIN_HEALTHY_MS_MAX = DAY_MS  # `min_healthy_ms` of an update
#: `progress_deadline_ms` of an update. No root file system can be unpacked faster.
PROGRESS_DEADLINE_MS_MIN = 1000
PROGRESS_DEADLINE_MS_MAX = 30 * DAY_MS  # `progress_deadline_ms` of an update
AUTOSCALE_WINDOW_MS_MIN = 5000  # `scale_up_window_ms` and `scale_down_window_ms` of `autoscale`
AUTOSCALE_WINDOW_MS_MAX = HOUR_MS  # `scale_up_window_ms` and `scale_down_window_ms` of `autoscale`
AUTOSCALE_RATE_MIN = 0.01  # `autoscale.requests_per_second`
AUTOSCALE_RATE_MAX = 1_000_000  # `autoscale.requests_per_second`
#: `autoscale.cpu_percent`, in percent of `container.cpu_percent`. Usage must be able to exceed it.
AUTOSCALE_CPU_PERCENT_OF_LIMIT_MAX = 90

#: The size of a spec file. Larger files are not read.
SPEC_FILE_BYTES_MAX = 64 * KIB * KIB  # a spec file
SETTINGS_FILE_BYTES_MAX = KIB * KIB  # `diegod.toml`
APP_FILE_BYTES_MAX = KIB * KIB  # a Procfile, a manifest.yml or a file for `--vars-file`
ENVIRONMENT_FILE_BYTES_MAX = KIB * KIB  # a file for `--env-file`
#: Values in a spec file: a few nested YAML aliases could otherwise expand to billions.
DOCUMENT_VALUES_MAX = 200_000
#: A spec file or a Compose project, with each alias, variable and referenced file expanded.
EXPANDED_BYTES_MAX = 128 * KIB * KIB
#: Values that aliases, `extends` and `include` repeat, in one spec file or Compose project.
REPEATED_VALUES_MAX = 2_000_000
#: Nesting depth of `include`, and of `extends`, in a Compose project.
COMPOSE_NESTING_MAX = 100
#: The values of one environment file, with their variables expanded.
EXPANDED_ENVIRONMENT_BYTES_MAX = 16 * KIB * KIB
DOCUMENT_DEPTH_MAX = 64  # nesting depth of lists and mappings in a spec file

VOLUME_REPLICAS_MAX = 5  # the copies of a replicated volume, including the primary
#: The set-aside copies of one directory on a cell. The cell then receives no more snapshots of it.
SET_ASIDE_MAX = 3
VOLUME_MAX_LOSS_MS = 30_000  # the default `max_loss` of a replicated volume
#: The lowest `max_loss`: a write lease and a snapshot interval. No failover can prove a lower loss.
VOLUME_MAX_LOSS_MS_MIN = 20_000
VOLUME_MAX_LOSS_MS_MAX = 30 * 24 * 3_600_000  # the highest `max_loss`

#: The access log lines that a router retains in memory, for all routes together.
ACCESS_LOG_BYTES_MAX = 32 * KIB * KIB
ACCESS_LOG_ROUTE_BYTES_MAX = 4 * KIB * KIB  # the access log lines that a router retains per route

HISTORY_MS_MAX = 14 * DAY_MS  # how long cells and routers retain the history of metrics
HISTORY_BYTES_MAX = 128 * KIB * KIB  # the history of metrics of one cell, or of one router
HISTORY_LRPS_MAX = 500  # the LRPs whose history one query adds up
HISTORY_EVENTS_MAX = 500  # the crashes, or the releases, that the history lists for an LRP
FAILING_SITES_MAX = 50  # the sites with the most 5xx responses that the leader checks and reports
