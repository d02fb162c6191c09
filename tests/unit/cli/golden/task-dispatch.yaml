---
task_guid: nightly-x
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
