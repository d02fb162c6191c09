---
process_guid: web
domain: default
instances: 5
definition_revision: 10
needs:
  resources:
    memory_mb: 128
    disk_mb: 256
    containers: 1
    cpu_percent: 0
    pids: 0
  rootfs_provider: "preloaded:busybox"
  placement_tags: []
  strategy: ""
  cell_id: ""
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
  features: []
  restricted_domain: ""
  rootfs_path: ""
  published_ports: []
  network_of: ""
  host_network: false
  may_exceed_memory: false
  grants: []
  grant_domain: ""
  writes_host_path: false
  network_domains: []
  backend: ""
  backend_options: []
  parameters: {}
crash_policy:
  immediate_restarts: 2
  backoff_ms: 30000
  max_backoff_ms: 960000
  max_restarts: 200
  reset_after_ms: 300000
  on_success: CRASH
created_at: "2026-11-22T10:00:00Z"
provenance:
  revision: 11
  by: user/alice
  cause: "diegod apply"
  request_id: r11
definition:
  process_guid: web
  domain: default
  instances: 5
  rootfs: "preloaded:busybox"
  action:
    run:
      path: /bin/web
      args: []
      dir: /
      env: {}
      user: ""
    download:
    upload:
    timeout:
    try:
    parallel:
    serial:
    codependent:
    emit_progress:
  memory_mb: 128
  disk_mb: 256
  cpu_weight: 50
  max_pids: 1024
  environment_variables: {}
  ports:
  - name: http
    container_port: 8080
    udp: false
    host_port: 0
    public:
    inferred: false
  check_definition:
    checks:
    - tcp_check:
      http_check:
        port: 8080
        path: /
        host: ""
        headers: {}
        statuses: []
      command_check:
      plugin_check:
      grpc_check:
      interval_ms: 10000
      timeout_ms: 1000
      failure_threshold: 3
    startup_checks: []
    readiness_checks: []
    status_check:
  start_timeout_ms: 60000
  stop_signal: TERM
  stop_timeout_ms: 10000
  crash_policy:
    immediate_restarts: 2
    backoff_ms: 30000
    max_backoff_ms: 960000
    max_restarts: 200
    reset_after_ms: 300000
    on_success: CRASH
  placement_tags: []
  placement:
  metric_tags: {}
  annotation: ""
  mode: REPLICATED
  update:
    strategy: ROLLING
    order: START_FIRST
    max_in_flight: 1
    max_unavailable: 0
    canaries: 0
    min_healthy_ms: 5000
    progress_deadline_ms: 600000
    on_failure: ROLLBACK
    watch_ms: 60000
    allow_standbys: false
    max_crashes: 0
    canary_percent:
  depends_on: []
  container:
  secrets: []
  volume_mounts: []
  egress_rules: []
  volume_mounted_files: []
  setup:
  sidecars: []
  drain_ms: 3000
  routes:
    http:
    - hostname: web.example.com
      path: /
      port: 8080
      https_redirect:
      hsts_ms:
      redirect_to: ""
      sticky: false
      compress: false
      strip_prefix: false
      request_headers: {}
      response_headers: {}
      timeout_ms: 0
      websocket_timeout_ms: 0
      max_body_mb: 0
      protocol: HTTP1
      basic_auth_secret: ""
      allow_from: []
      rate_limit:
      error_pages: {}
      close_connections: false
      https_redirect_when_certified: false
    tcp: []
  priority:
  preempt: false
  name: ""
  aliases: []
  hostname: ""
  extra_hosts: []
  networks: []
  resolve_to_self: false
  published_ports: []
  drain_timeout_ms:
  app: ""
  autoscale:
  automatic_hostname:
  dns_mode: VIRTUAL_IP
counts:
  unclaimed: 0
  claimed: 0
  running: 4
  crashed: 1
  suspect: 0
  evacuating: 0
  finished: 0
  unhealthy: 0
  loopback_only: 0
mode: REPLICATED
update:
  strategy: ROLLING
  order: START_FIRST
  max_in_flight: 1
  max_unavailable: 0
  canaries: 0
  min_healthy_ms: 5000
  progress_deadline_ms: 600000
  on_failure: ROLLBACK
  watch_ms: 60000
  allow_standbys: false
  max_crashes: 0
  canary_percent:
rollout:
version: 0
stopped: false
removing: false
depends_on: []
scaled_revision: 0
ports:
- name: http
  container_port: 8080
  udp: false
  host_port: 0
  public:
  inferred: false
virtual_address: ""
routes:
  http:
  - hostname: web.example.com
    path: /
    port: 8080
    https_redirect:
    hsts_ms:
    redirect_to: ""
    sticky: false
    compress: false
    strip_prefix: false
    request_headers: {}
    response_headers: {}
    timeout_ms: 0
    websocket_timeout_ms: 0
    max_body_mb: 0
    protocol: HTTP1
    basic_auth_secret: ""
    allow_from: []
    rate_limit:
    error_pages: {}
    close_connections: false
    https_redirect_when_certified: false
  tcp: []
name: ""
aliases: []
networks: []
waiting:
routes_moved_in: []
routes_moved_out: []
app: ""
autoscale:
last_autoscale:
automatic_hostname:
dns_mode: VIRTUAL_IP
