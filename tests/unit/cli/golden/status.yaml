---
revision: 90
tasks:
  COMPLETED: 5
  RUNNING: 2
instances:
  RUNNING: 3
  SUSPECT: 1
cells:
  PRESENT: 2
lrps: 2
short_lrps:
- process_guid: web
  desired: 4
  running: 3
short_lrps_total: 1
collected_tasks: 17
oldest_ended_task: "2026-11-22T11:00:00Z"
bbs:
  member_id: bbs-1
  cluster_id: c0ffee
  leader_id: bbs-1
  leader_address: "bbs-1:8889"
  term: 3
  commit_index: 100
  applied_index: 100
  log_first_index: 1
  log_last_index: 100
  revision: 90
  epoch: 1
  replicated_time: "2026-11-22T11:59:59Z"
  members:
  - member_id: bbs-2
    address: "bbs-2:8889"
    raft_address: "bbs-2:8892"
    connected: false
    learner: true
    match_index: 93
    store_id: s2
    clock_offset_s:
  - member_id: bbs-1
    address: "bbs-1:8889"
    raft_address: "bbs-1:8892"
    connected: true
    learner: false
    match_index: 100
    store_id: s1
    clock_offset_s: 0.25
  store_bytes: 5242880
  watches: 7
  clock_offset_s: 0.25
  cluster_format: 0
  alarms:
  - "bbs-2 has 60 MB of free disk and takes no new work below 512 MB"
  free_disk_bytes: 0
  queued_writes: 0
  key_names: []
  rekey_percent: 0
  hash_index: 0
  hash: ""
  members_revision: 12
  known_alarms: []
  saved_before_upgrade: ""
mass_loss:
  lost: 3
  of: 4
  until: "2026-11-22T12:03:20Z"
  cell_ids:
  - cell-2
  - cell-3
  - cell-4
brain_id: brain-1
rollouts:
- web
stale_domains:
- shop
notices: []
failing_schedules: []
hung_schedules: []
full_domains: []
standstills: []
collisions: []
maintenance: []
loopback_lrps: []
backups:
open_lrps: []
routed_lrps: 0
failover:
ssh_destinations: {}
healthy: false
problems:
- kind: member_disconnected
  severity: critical
  subject: bbs/bbs-2
  domain: ""
  since:
  what: "BBS member bbs-2 is not connected to bbs-1"
  fix: "start its machine and diegod-control, and allow TCP to bbs-2:8892"
  command: "diegod bbs status"
  node_id: ""
  affected: []
  blocks_restarts: true
  source: bbs
  about: bbs-2
- kind: vxlan_blocked
  severity: critical
  subject: cell/cell-2
  domain: ""
  since:
  what: "cell-2 and cell-1 cannot reach each other's containers: a firewall probably blocks UDP port 8473 for VXLAN. Declared ports still work, through host ports"
  fix: "on cell-2: `ufw allow from 10.0.0.1 to any port 8473 proto udp`, and on cell-1: `ufw allow from 10.0.0.2 to any port 8473 proto udp`"
  command: "diegod cell show cell-2"
  node_id: ""
  affected:
  - cell/cell-1
  blocks_restarts: true
  source: network
  about: "cell-2,cell-1"
- kind: crash_loop
  severity: critical
  subject: lrp/web
  domain: default
  since: "2026-11-22T11:59:55Z"
  what: "LRP web is in a crash loop: 4 crashes: exit 1"
  fix: "find the cause"
  command: "diegod explain web"
  node_id: ""
  affected: []
  blocks_restarts: false
  source: workload
  about: web
warnings:
- kind: mass_loss
  severity: warning
  subject: cluster
  domain: ""
  since:
  what: "3 of 4 cells were lost at once (cell-2, cell-3, cell-4): nothing is stopped or replaced for 200 s"
  fix: "start their machines, or accept the loss if it is permanent"
  command: "diegod status --accept-loss"
  node_id: ""
  affected: []
  blocks_restarts: false
  source: brain
  about: ""
network:
  nodes:
  - cell_id: cell-1
    host: "10.0.0.1"
    machine_id: ""
    subnets:
    - backend: runc
      bridge: ""
      subnet: "10.48.1.0/24"
      fixed: false
      in_use: false
      prefix_length: 0
      allotted: "10.48.1.0/24"
      conflict: ""
      lacks_probe: false
    host_addresses: []
    host_networks: []
    first_host_port: 0
    last_host_port: 0
    cell_port: 0
    vxlan_port: 8473
    vxlan_over_public: false
    mesh: "OFF"
    cannot_isolate: ""
    removed_at:
    provenance:
  - cell_id: cell-2
    host: "10.0.0.2"
    machine_id: ""
    subnets:
    - backend: runc
      bridge: ""
      subnet: "10.48.2.0/24"
      fixed: false
      in_use: false
      prefix_length: 0
      allotted: "10.48.2.0/24"
      conflict: ""
      lacks_probe: false
    host_addresses: []
    host_networks: []
    first_host_port: 0
    last_host_port: 0
    cell_port: 0
    vxlan_port: 8473
    vxlan_over_public: false
    mesh: "OFF"
    cannot_isolate: ""
    removed_at:
    provenance:
  policy:
    isolate_by_default: false
    domains:
    - domain: shop
      ttl_s: 0
      fresh_until:
      provenance:
      egress_rules: []
      quota:
      hostnames: []
      isolated: true
      allow_rules:
      - from_domain: blog
        service: api
        port: 80
      - from_domain: wiki
        service: ""
        port: 0
      jobs: []
      maintenance: []
      confined: false
      open_since_upgrade: false
    closed_host_ports: []
    closed_published_ports: []
    ports_closed_to_confined: []
    isolate_new_domains: false
  problems:
  - cell_id: cell-1
    peer_cell_id: cell-2
    cause: VXLAN_BLOCKED
    uses_host_ports: true
    udp_port: 8473
    detail: ""
  isolating_members: []
  has_restricted_users: false
  cluster_format: 4
  routers:
  router_http_ports: []
  reached_cell_ids: []
  findings:
  - about: network
    kind: vxlan_blocked
    cell_ids:
    - cell-2
    - cell-1
    text: "cell-2 and cell-1 cannot reach each other's containers: a firewall probably blocks UDP port 8473 for VXLAN. Declared ports still work, through host ports"
    fix: "on cell-2: `ufw allow from 10.0.0.1 to any port 8473 proto udp`, and on cell-1: `ufw allow from 10.0.0.2 to any port 8473 proto udp`"
    is_failure: false
ingress:
  routers: []
  certificates: []
  is_partial: false
  earlier_router_ids: []
  floating_addresses: []
  failing_sites: []
replicated_volumes: []
databases: []
