---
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
alarms: []
free_disk_bytes: 0
queued_writes: 0
key_names: []
rekey_percent: 0
hash_index: 0
hash: ""
members_revision: 12
known_alarms: []
saved_before_upgrade: ""
