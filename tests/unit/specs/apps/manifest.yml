---
version: 1
env:
  REGION: eu
applications:
- &shop
  name: Shop_API
  path: api
  buildpacks: [python_buildpack]
  instances: ((count))
  memory: 1G
  disk_quota: 512MB
  timeout: 180
  command: gunicorn app:app
  health-check-type: http
  health-check-http-endpoint: /health
  readiness-health-check-type: port
  env:
    VERSION: 1.10
    DEBUG: False
    MODE: 0755
  routes:
  - route: Shop.example.com/api
    protocol: http2
  - route: tcp.example.com:1234
  processes:
  - type: web
    memory: 256m
  - type: worker
    command: celery worker
    instances: 0
  sidecars:
  - name: agent
    process_types: [worker]
    command: ./agent
- <<: *shop
  name: admin
  no-route: true
  docker: {image: "nginx:1.27"}
