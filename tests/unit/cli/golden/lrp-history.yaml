---
version: 2
definition_revision: 10
at: "2026-11-22T11:50:00Z"
by: user/alice
cause: "diegod apply"
outcome: FAILED
reason: "web/0 crashed 3 times"
copy_of: 0
definition:
  process_guid: web
  domain: default
  instances: 3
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
scheduling:
