---
cell_id: cell-1
error: ""
size_bytes: 42949672960
free_bytes: 25769803776
reserved_bytes: 2147483648
remainder_bytes: 10737418240
parts:
- kind: RELEASES
  size_bytes: 1073741824
  reclaimable_bytes: 536870912
  elsewhere_bytes: 0
  volume: ""
  set_aside_id: ""
  deleted_id: 0
  path: ""
  command: "diegod image prune --cell cell-1"
- kind: SET_ASIDE_VOLUMES
  size_bytes: 1073741824
  reclaimable_bytes: 536870912
  elsewhere_bytes: 0
  volume: db
  set_aside_id: "1-a"
  deleted_id: 0
  path: ""
  command: "diegod volume discard db 1-a"
- kind: SET_ASIDE_VOLUMES
  size_bytes: 1073741824
  reclaimable_bytes: 536870912
  elsewhere_bytes: 0
  volume: ""
  set_aside_id: ""
  deleted_id: 0
  path: "/srv/my data/volumes/f1"
  command: "rm -r '/srv/my data/volumes/f1'"
- kind: SET_ASIDE_IMAGES
  size_bytes: 1073741824
  reclaimable_bytes: 536870912
  elsewhere_bytes: 0
  volume: ""
  set_aside_id: ""
  deleted_id: 0
  path: ""
  command: "diegod df --prune set-aside-images --cell cell-1"
unreadable_paths: 0
