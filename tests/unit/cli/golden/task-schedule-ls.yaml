---
name: nightly
domain: shop
cron: "30 2 * * *"
time_zone: Europe/Berlin
allow_overlap: false
late_ms: 60000
parameters:
- name: REGION
  required: false
  default_value: eu
paused: false
created_at: "2026-11-21T12:00:00Z"
last_slot: "2026-11-22T11:00:00Z"
last_task_guid: nightly-20261122T110000Z
fired: 7
skipped: 1
missed: 2
last_skip_reason: "the task before had not ended"
last_skipped_slot: "2026-11-21T11:00:00Z"
task:
provenance:
  revision: 50
  by: brain/brain-1
  cause: "its slot was due"
  request_id: r50
definition:
  name: nightly
  domain: shop
  cron: "30 2 * * *"
  time_zone: Europe/Berlin
  allow_overlap: false
  late_ms: 60000
  parameters:
  - name: REGION
    required: false
    default_value: eu
  task:
    task_guid: ""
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
    retention_ms: 3600000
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
  steps: []
  max_running: 0
  retries: 3
  retry_backoff_ms: 60000
steps: []
max_running: 0
last_task_guids: []
last_outcome: FAILED
last_failure: ""
retries: 3
retry_backoff_ms: 60000
retries_left: 2
last_retry: 1
next_retry_at: "2026-11-22T12:01:30Z"
last_retried_at:
last_slot_blocked: false
app: ""
app_schedule:
app_schedule_by: ""
paused_with_app: false
