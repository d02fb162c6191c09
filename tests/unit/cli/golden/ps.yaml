---
kind: instance
name: web/0
process_guid: web
index: 0
domain: default
instance_guid: i0
state: RUNNING
presence: ORDINARY
definition_revision: 10
needs:
placed_cell_id: ""
placed_at:
cell_id: cell-1
cell_incarnation: 0
net_info:
  address: "10.0.0.1"
  instance_address: ""
  ports:
  - name: http
    container_port: 8080
    host_port: 61000
routable: true
zone: z1
crash_count: 0
crash_reason: ""
since: "2026-11-22T11:59:55Z"
placement_error: ""
stopping: false
provenance:
  revision: 20
  by: cell/cell-1
  cause: ""
  request_id: r20
definition:
last_cell_id: ""
adopted_revision: 0
placement_obstacle: NO_OBSTACLE
unhealthy_reason: ""
unready_reason: ""
failed_at:
domain_egress_rules: []
makes_way_for: ""
for_balance: false
crashed_on_cell_ids: []
finished: false
health: UNCHECKED
health_reason: ""
domain_memory_mb: 0
grants: []
listening:
may_finish_requests: false
ready_revision: 0
crash_summary: ""
crashed_at: []
total_crashes: 0
pauses_requests: false
---
kind: instance
name: web/1
process_guid: web
index: 1
domain: default
instance_guid: i1
state: CRASHED
presence: ORDINARY
definition_revision: 10
needs:
placed_cell_id: ""
placed_at:
cell_id: cell-1
cell_incarnation: 0
net_info:
routable: false
zone: z1
crash_count: 4
crash_reason: "exit 1"
since: "2026-11-22T11:59:55Z"
placement_error: ""
stopping: false
provenance:
  revision: 21
  by: cell/cell-1
  cause: ""
  request_id: r21
definition:
last_cell_id: ""
adopted_revision: 0
placement_obstacle: NO_OBSTACLE
unhealthy_reason: ""
unready_reason: ""
failed_at:
domain_egress_rules: []
makes_way_for: ""
for_balance: false
crashed_on_cell_ids: []
finished: false
health: UNCHECKED
health_reason: ""
domain_memory_mb: 0
grants: []
listening:
may_finish_requests: false
ready_revision: 0
crash_summary: ""
crashed_at: []
total_crashes: 0
pauses_requests: false
---
kind: instance
name: web/2
process_guid: web
index: 2
domain: default
instance_guid: i2
state: RUNNING
presence: ORDINARY
definition_revision: 10
needs:
placed_cell_id: ""
placed_at:
cell_id: cell-1
cell_incarnation: 0
net_info:
  address: "10.0.0.1"
  instance_address: ""
  ports:
  - name: http
    container_port: 8080
    host_port: 61002
routable: true
zone: z1
crash_count: 0
crash_reason: ""
since: "2026-11-22T11:59:55Z"
placement_error: ""
stopping: false
provenance:
  revision: 22
  by: cell/cell-1
  cause: ""
  request_id: r22
definition:
last_cell_id: ""
adopted_revision: 0
placement_obstacle: NO_OBSTACLE
unhealthy_reason: ""
unready_reason: ""
failed_at:
domain_egress_rules: []
makes_way_for: ""
for_balance: false
crashed_on_cell_ids: []
finished: false
health: UNCHECKED
health_reason: ""
domain_memory_mb: 0
grants: []
listening:
may_finish_requests: false
ready_revision: 0
crash_summary: ""
crashed_at: []
total_crashes: 0
pauses_requests: false
---
kind: task
name: failed-one
task_guid: failed-one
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
failed: true
failure_reason: "exited with status 3"
outcome_unknown: false
exit_status_known: true
exit_status: 3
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
networks: []
container_address: ""
domain_memory_mb: 0
grants: []
app: ""
built_image: ""
array:
element:
---
kind: task
name: nightly-report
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
networks: []
container_address: ""
domain_memory_mb: 0
grants: []
app: ""
built_image: ""
array:
element:
---
kind: task
name: waiting-one
task_guid: waiting-one
domain: shop
state: PENDING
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
placed_cell_id: ""
attempt: 0
placed_at:
cell_id: ""
fencing_token: 0
created_at: "2026-11-22T11:58:30Z"
started_at: "2026-11-22T11:58:40Z"
completed_at:
failed: false
failure_reason: ""
outcome_unknown: false
exit_status_known: false
exit_status: 0
rejection_count: 0
rejection_reason: ""
placement_error: "2 cells: 2 short of memory"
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
networks: []
container_address: ""
domain_memory_mb: 0
grants: []
app: ""
built_image: ""
array:
element:
