# Redis with one primary, two replicas and three Sentinels. Clients connect to redis.internal:6379,
# which is the current primary, or query sentinel.internal:26379 for the primary called "main".
# Setup and limits: docs/howto/clustered-software.md
kind: lrp
process_guid: redis
instances: 3
rootfs: docker://redis:7
memory_mb: 256
placement: {max_per_cell: 1}
volume_mounts: [{path: /data, volume: redis, per_instance: true}]
ports: [{container_port: 6379}]
action:
  run:
    path: sh
    user: redis
    args:
      - -ec
      - |
        self=$INSTANCE_INDEX.redis.internal
        # Two Sentinels must name the same primary: one that has just restarted may be out of date.
        until [ -n "$primary" ]; do
          sleep 1
          primary=$(for n in 0 1 2; do
            timeout 2 redis-cli -h $n.sentinel.internal -p 26379 sentinel get-master-addr-by-name main || true
          done | grep '\.internal$' | sort | uniq -d)
        done
        [ "$primary" = "$self" ] || set -- --replicaof "$primary" 6379
        exec redis-server --dir /data --appendonly yes --protected-mode no \
          --replica-announce-ip "$self" --min-replicas-to-write 1 "$@"
start_timeout_ms: 0
check_definition:
  checks: [{tcp_check: {port: 6379}}]
  readiness_checks:
    - command_check: {path: sh, args: [-c, "redis-cli info replication | grep -q ^role:master"]}
      interval_ms: 1000
      timeout_ms: 10000  # so that the primary stays ready on a busy machine
      failure_threshold: 2
update: {allow_standbys: true, progress_deadline_ms: 120000}
---
kind: lrp
process_guid: sentinel
instances: 3
rootfs: docker://redis:7
memory_mb: 64
placement: {max_per_cell: 1}
volume_mounts: [{path: /data, volume: sentinel, per_instance: true}]
ports: [{container_port: 26379}]
action:
  run:
    path: sh
    user: redis
    args:
      - -ec
      - |
        # Sentinel stores the current primary in this file, so only the first start writes it.
        [ -f /data/sentinel.conf ] || {
          until redis-cli -h 0.redis.internal ping 2>&1 | grep -q -e PONG -e refused; do sleep 1; done
          cat > /data/sentinel.conf <<EOF
        sentinel resolve-hostnames yes
        sentinel announce-hostnames yes
        sentinel announce-ip $INSTANCE_INDEX.sentinel.internal
        sentinel monitor main 0.redis.internal 6379 2
        sentinel down-after-milliseconds main 5000
        sentinel failover-timeout main 15000
        EOF
        }
        exec redis-server /data/sentinel.conf --sentinel
start_timeout_ms: 0
check_definition:
  checks: [{tcp_check: {port: 26379}}]
