applications:
- name: shop
  databases:
  - shop-db
  - name: shop-jobs
    engine: Valkey
    as: JOBS_URL
    memory: 64M
    size: 1G
  - name: reports
    as: REPORTS_URL
    scheme: postgres
    extensions: vector
  generated-secrets:
  - SECRET_KEY
  - name: FERNET_KEY
    encoding: base64url
    bytes: 32
  references:
    PGHOST: DATABASE_URL.host
    site.url: app.url
