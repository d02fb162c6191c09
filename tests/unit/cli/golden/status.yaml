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
full_domains: []
standstills: []
collisions: []
