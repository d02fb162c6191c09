---
route: web.example.com/
process_guid: web
port: 8080
domain: default
running: "2/3"
name: web
canary_percent:
options: []
maintenance: false
certificate: ""
certificates: []
