#!/bin/sh
# Runs nginx on $PORT.
set -e
site=$(cd "${0%/*}" && pwd)
run=$(mktemp -d)
sed "s|@PORT@|${PORT:-8080}|; s|@SITE@|$site|; s|@RUN@|$run|" "$site/nginx.conf" >"$run/nginx.conf"
exec "$site/bin/nginx" -e stderr -c "$run/nginx.conf"
