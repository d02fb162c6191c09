---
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
