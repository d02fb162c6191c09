---
domain: shop
ttl_s: 120
fresh_until: "2026-11-22T12:01:30Z"
provenance:
  revision: 8
  by: user/alice
  cause: "domain set"
  request_id: r8
egress_rules: []
quota:
hostnames: []
isolated:
allow_rules: []
jobs: []
maintenance: []
confined: false
open_since_upgrade: false
