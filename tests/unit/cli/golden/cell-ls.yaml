---
cell:
  cell_id: cell-1
  zone: z1
  state: PRESENT
  incarnation: 2
  address: "10.0.0.1:1801"
  capacity:
    memory_mb: 6000
    disk_mb: 70000
    containers: 250
    cpu_percent: 0
    pids: 0
  rootfs_providers:
  - "preloaded:busybox"
  - dir
  placement_tags: []
  optional_placement_tags:
  - ssd
  backend: runc
  isolation: "namespaces, cgroups"
  since: "2026-11-22T11:00:00Z"
  provenance:
    revision: 3
    by: cell/cell-1
    cause: ""
    request_id: r3
  unhealthy_reason: ""
  cordoned: false
  drain:
  loss_accepted: false
  notices: []
  leaving:
  pulls: []
  host_folders: []
  volume_drivers: []
  os: ""
  os_version: ""
  arch: ""
  short_of_disk: false
  features:
  - action-trees
  - api-socket
  - backend-choice
  - background-processes
  - cache-mounts
  - confined-domains
  - container-options
  - database-members
  - default-isolation
  - detached-exec
  - discard-output
  - drain-timeout
  - egress-rules
  - exec-overrides
  - exit-success
  - file-content
  - file-edits
  - file-layers
  - git-polls
  - grants
  - grpc-and-plugin-checks
  - host-access
  - host-options
  - http-check-options
  - idle-input
  - image-mounts
  - local-backups
  - mount-options
  - mounts
  - nested-image-volumes
  - network-modes
  - new-privileges
  - output-images
  - port-filter
  - port-forward
  - port-options
  - published-ports
  - route-options
  - run-before
  - saved-files
  - scoped-names
  - secrets
  - separate-limits
  - shared-networks
  - standard-input
  - status-checks
  - subpaths
  - volume-refills
  rootfs_paths: []
  exec_rootfs_providers: []
  exec_domains: []
  blocked_by_isolation: false
  allowed_capabilities: []
  machine_id: ""
  unlimited_rootfs_providers: []
  backends: []
used:
  memory_mb: 512
  disk_mb: 1024
  containers: 4
  cpu_percent: 0
  pids: 0
tasks: 1
instances: 3
---
cell:
  cell_id: cell-2
  zone: z1
  state: PRESENT
  incarnation: 2
  address: "10.0.0.1:1801"
  capacity:
    memory_mb: 6000
    disk_mb: 70000
    containers: 250
    cpu_percent: 0
    pids: 0
  rootfs_providers:
  - "preloaded:busybox"
  - dir
  placement_tags: []
  optional_placement_tags:
  - ssd
  backend: runc
  isolation: "namespaces, cgroups"
  since: "2026-11-22T11:00:00Z"
  provenance:
    revision: 3
    by: cell/cell-2
    cause: ""
    request_id: r3
  unhealthy_reason: ""
  cordoned: false
  drain:
  loss_accepted: false
  notices: []
  leaving:
  pulls: []
  host_folders: []
  volume_drivers: []
  os: ""
  os_version: ""
  arch: ""
  short_of_disk: false
  features:
  - action-trees
  - api-socket
  - backend-choice
  - background-processes
  - cache-mounts
  - confined-domains
  - container-options
  - database-members
  - default-isolation
  - detached-exec
  - discard-output
  - drain-timeout
  - egress-rules
  - exec-overrides
  - exit-success
  - file-content
  - file-edits
  - file-layers
  - git-polls
  - grants
  - grpc-and-plugin-checks
  - host-access
  - host-options
  - http-check-options
  - idle-input
  - image-mounts
  - local-backups
  - mount-options
  - mounts
  - nested-image-volumes
  - network-modes
  - new-privileges
  - output-images
  - port-filter
  - port-forward
  - port-options
  - published-ports
  - route-options
  - run-before
  - saved-files
  - scoped-names
  - secrets
  - separate-limits
  - shared-networks
  - standard-input
  - status-checks
  - subpaths
  - volume-refills
  rootfs_paths: []
  exec_rootfs_providers: []
  exec_domains: []
  blocked_by_isolation: false
  allowed_capabilities: []
  machine_id: ""
  unlimited_rootfs_providers: []
  backends: []
used:
  memory_mb: 512
  disk_mb: 1024
  containers: 4
  cpu_percent: 0
  pids: 0
tasks: 1
instances: 3
