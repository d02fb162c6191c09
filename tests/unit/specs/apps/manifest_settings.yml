route-options:
  basic-auth: staff
applications:
- name: shop
  release-command: echo $((=n)) $((1+2))
  secrets: [db/url=DATABASE_URL]
  stop-timeout: 45
  autoscale:
    max-instances: 4
    target-rps: 2.5
    scale-up-window: 1m
  build:
    base-image: python:3.13
    env: {A: b}
    secrets: [npm=/run/npm]
    memory: 2G
    timeout: 1h
  volumes:
  - uploads:/app/media/:ro
  route-options:
    compress: true
  routes:
  - route: shop.example.com
    options:
      protocol: grpc
      redirect-from: www.example.com
  - route: shop.example.com/admin
    options:
      allow-from: ["192.0.2.0/24, ::1", 10.0.0.0/8]
      https-redirect: false
      hsts: "off"
      max-body: 1g
      rate-limit: 10/m
      request-header: "X-Token: a"
      response-header:
      - Server:
      error-page:
        502,503: <h1>Down</h1>
  processes:
  - type: worker
    stop-timeout: 5m
    update-order: stop-first
    volumes:
    - name: queue
      path: /queue
      subpath: jobs
      per-instance: true
      size: 2G
      replicas: 2
      max-loss: 1m
  schedules:
  - name: nightly
    cron: 0 3 * * *
    time-zone: Europe/Paris
    command: ./clean
