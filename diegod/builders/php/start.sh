#!/bin/sh
# Serves the directory $1 with Apache on $PORT.
set -e
PHP_DOCUMENT_ROOT=$(cd "${1:-.}" && pwd)
APACHE_RUN_DIR=$(mktemp -d)
# Each worker is a process. WEB_CONCURRENCY has the same meaning on Heroku.
limit=$(cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null || true)
workers=$(echo "$limit" | awk '{ n = int($1 / 2^20 / 32); print (n < 1 || n > 128 ? 128 : n < 2 ? 2 : n) }')
export PHP_DOCUMENT_ROOT APACHE_RUN_DIR PORT="${PORT:-8080}" WEB_CONCURRENCY="${WEB_CONCURRENCY:-$workers}"
if [ "$PHP_DOCUMENT_ROOT" = /app ]; then set -- -D SERVES_TOP; else set --; fi
# A framework routes all paths. In a directory of plain files, an unknown path is not found.
if [ $# = 0 ] && [ -f "$PHP_DOCUMENT_ROOT/index.php" ]; then set -- -D FRONT_CONTROLLER; fi
exec /opt/diegod/php/bin/apache2 -f /opt/diegod/php/apache.conf -D FOREGROUND "$@"
