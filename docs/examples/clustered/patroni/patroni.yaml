# PostgreSQL with automatic failover that loses no committed transaction. Clients connect to
# patroni.internal:5432, which is the current primary.
# Setup and limits: docs/howto/clustered-software.md

# etcd stores the leader lock. It has no authentication, so it declares no ports: only its own domain reaches it.
kind: lrp
process_guid: patroni-etcd
instances: 3
rootfs: docker://patroni-debian:12
memory_mb: 256
placement: {max_per_cell: 1}
volume_mounts: [{path: /data, volume: patroni-etcd, per_instance: true}]
action:
  run:
    path: sh
    args:
      - -ec
      - |
        name=patroni-etcd.internal
        self=$INSTANCE_INDEX.$name
        exec etcd --name "e$INSTANCE_INDEX" --data-dir /data/etcd --enable-v2 --pre-vote --snapshot-count 10000 \
          --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls "http://$self:2379" \
          --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls "http://$self:2380" \
          --initial-cluster "e0=http://0.$name:2380,e1=http://1.$name:2380,e2=http://2.$name:2380"
check_definition:
  readiness_checks: [{command_check: {path: etcdctl, args: [endpoint, health]}, interval_ms: 10000, timeout_ms: 6000}]
---
kind: lrp
process_guid: patroni
instances: 3
rootfs: docker://patroni-debian:12
memory_mb: 512
placement: {max_per_cell: 1}
volume_mounts: [{path: /data, volume: patroni, per_instance: true}]
ports: [{container_port: 5432}, {name: api, container_port: 8008}]
secrets:
  - {name: patroni, key: password, environment_variable: PATRONI_SUPERUSER_PASSWORD}
  - {name: patroni, key: password, environment_variable: PATRONI_REPLICATION_PASSWORD}
  - {name: patroni, key: password, environment_variable: PATRONI_RESTAPI_PASSWORD}
environment_variables:
  PATRONI_SUPERUSER_USERNAME: postgres
  PATRONI_REPLICATION_USERNAME: replicator
  PATRONI_RESTAPI_USERNAME: patroni
  PATRONICTL_CONFIG_FILE: /tmp/patroni.yaml
action:
  run:
    path: sh
    args:
      - -ec
      - |
        self=$INSTANCE_INDEX.patroni.internal
        cat > /tmp/patroni.yaml <<END
        scope: main
        name: patroni-$INSTANCE_INDEX
        restapi: {listen: "0.0.0.0:8008", connect_address: "$self:8008"}
        # Do not use etcd3 with Patroni 3.0.2: after a partition, the old primary can overwrite the new one's lock.
        etcd:
          hosts: 0.patroni-etcd.internal:2379,1.patroni-etcd.internal:2379,2.patroni-etcd.internal:2379
        postgresql:
          listen: 0.0.0.0:5432
          connect_address: $self:5432
          data_dir: /data/15
          pg_hba: [local all all peer, host all all all scram-sha-256, host replication replicator all scram-sha-256]
        bootstrap:
          initdb: [data-checksums]
          # These settings apply only to a new database. Change them later with patronictl edit-config.
          dcs:
            # Every commit waits for a standby, even if none is available. Only that standby can be promoted.
            synchronous_mode: true
            synchronous_mode_strict: true
            # Patroni requires ttl >= 20, and ttl >= loop_wait + 2 * retry_timeout.
            ttl: 20
            loop_wait: 2
            retry_timeout: 9
            postgresql:
              use_pg_rewind: true
              parameters: {wal_keep_size: 1GB, wal_sender_timeout: 10s, wal_receiver_timeout: 10s}
        END
        exec patroni /tmp/patroni.yaml
stop_timeout_ms: 60000
# The first copy of a large database can take any time.
start_timeout_ms: 0
check_definition:
  startup_checks: [{http_check: {port: 8008, path: /health}, timeout_ms: 5000}]
  checks: [{http_check: {port: 8008, path: /liveness}, interval_ms: 10000, timeout_ms: 5000}]
  # Only the instance that holds the leader lock passes.
  readiness_checks: [{http_check: {port: 8008, path: /primary}, interval_ms: 1000, timeout_ms: 3000, failure_threshold: 1}]
update: {allow_standbys: true, min_healthy_ms: 10000}
