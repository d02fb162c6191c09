#!/bin/sh
# Runs nginx on $PORT. nginx aborts requests on TERM, so this script sends QUIT instead.
set -e
site=$(cd "${0%/*}" && pwd)
run=$(mktemp -d)
sed "s|@PORT@|${PORT:-8080}|; s|@SITE@|$site|; s|@RUN@|$run|" "$site/nginx.conf" >"$run/nginx.conf"
PATH=$PATH:/usr/sbin nginx -e stderr -c "$run/nginx.conf" &
nginx=$!
trap 'kill -QUIT $nginx' TERM INT QUIT
status=0
while kill -0 $nginx 2>/dev/null; do
  status=0
  wait $nginx || status=$?
done
rm -rf "$run"
exit $status
