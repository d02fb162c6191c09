---
task_guid: nightly-report
domain: shop
state: COMPLETED
needs:
  resources:
    memory_mb: 64
    disk_mb: 0
    containers: 1
    cpu_percent: 0
    pids: 9
  rootfs_provider: dir
  placement_tags:
  - batch
  - "null"
  strategy: binpack
  cell_id: c7
  image: ""
  host_folders: []
  volumes: []
  host_ports: []
  constraints: []
  preferences: []
  max_per_cell: 0
  max_per_zone: 0
  priority:
  preempt: false
  features:
  - container-options
  restricted_domain: ""
  rootfs_path: ""
  published_ports: []
  network_of: ""
  host_network: false
  may_exceed_memory: false
  grants:
  - "capability=NET_BIND_SERVICE"
  grant_domain: shop
  writes_host_path: false
  network_domains: []
  backend: ""
  backend_options: []
  parameters: {}
placed_cell_id: cell-1
attempt: 40
placed_at:
cell_id: cell-1
fencing_token: 0
created_at: "2026-11-22T11:58:30Z"
started_at: "2026-11-22T11:58:40Z"
completed_at: "2026-11-22T11:59:00Z"
failed: false
failure_reason: ""
outcome_unknown: false
exit_status_known: true
exit_status: 0
rejection_count: 0
rejection_reason: ""
placement_error: ""
start_deadline_ms: 1000
execution_timeout_ms: 5000
retention_ms: 0
max_placement_attempts: 1
provenance:
  revision: 42
  by: cell/cell-1
  cause: ended
  request_id: r42
definition:
  task_guid: nightly-report
  domain: shop
  rootfs: "dir:/srv/rootfs"
  action:
    run:
      path: /bin/report
      args:
      - "--out"
      - "1.10"
      dir: /data
      env:
        LANG: "(hidden)"
      user: app
    download:
    upload:
    timeout:
    try:
    parallel:
    serial:
    codependent:
    emit_progress:
  memory_mb: 64
  disk_mb: 0
  cpu_weight: 7
  max_pids: 9
  environment_variables:
    COUNTRY: "(hidden)"
    EMPTY: "(hidden)"
    TEXT: "(hidden)"
    VERSION: "(hidden)"
  start_deadline_ms: 1000
  execution_timeout_ms: 5000
  max_placement_attempts: 1
  retention_ms: 0
  placement_tags:
  - batch
  - "null"
  placement:
    strategy: binpack
    cell_id: c7
    constraints: []
    preferences: []
    max_per_cell: 0
    max_per_zone: 0
    parameters: {}
  metric_tags:
    team: finance
  annotation: "ticket SHOP-118: “done”\n"
  result_file: /tmp/result.json
  completion_callback_url: "https://ci.example.com:8443/hooks/diegod?job=7"
  callback_policy:
    backoff_ms: 200
    max_backoff_ms: 300
    give_up_after_ms: 0
  depends_on:
  - lrp: db
    task: ""
    condition: HEALTHY
    optional: false
  - lrp: ""
    task: schema-17
    condition: COMPLETED
    optional: false
  stop_signal: INT
  stop_timeout_ms: 0
  container:
    init: false
    read_only_root: true
    shm_mb: 8
    ulimits:
      core: 0
      nofile: -1
    groups:
    - audio
    - "44"
    add_capabilities:
    - NET_BIND_SERVICE
    drop_capabilities:
    - ALL
    user_namespace: false
    cpu_percent: 0
    swap_mb: 0
    privileged: false
    devices: []
    sysctls: {}
    network_mode: BRIDGE
    network_of: ""
    memory_limit_mb:
    hard_ulimits: {}
    oom_score_adj: 0
    tty: false
    keep_stdin_open: false
    internal: false
    allow_new_privileges: false
    backend: ""
    discard_output: false
  run_before:
  standard_input: false
  terminal: false
  secrets: []
  volume_mounts: []
  egress_rules: []
  volume_mounted_files: []
  priority:
  preempt: false
  name: ""
  hostname: ""
  extra_hosts: []
  networks: []
  app: ""
  output_image:
  array:
cell_incarnation: 0
result: ""
failure: NONE
callback:
  url: "https://ci.example.com:8443/hooks/diegod?job=7"
  annotation: "ticket SHOP-118: “done”\n"
  backoff_ms: 200
  max_backoff_ms: 300
  give_up_after_ms: 0
  tries: 0
  next_try_at:
  last_error: ""
  delivered: false
  http_status: 0
  given_up: false
depends_on:
- lrp: db
  task: ""
  condition: HEALTHY
  optional: false
- lrp: ""
  task: schema-17
  condition: COMPLETED
  optional: false
schedule_name: ""
slot:
since:
placement_obstacle: NO_OBSTACLE
domain_egress_rules: []
name: ""
networks: []
container_address: ""
domain_memory_mb: 0
grants: []
app: ""
built_image: ""
array:
element:
