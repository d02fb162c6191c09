#!/bin/sh
# Precedes apache2 or nginx in PATH, and runs the server with the same name. Both abort requests on
# TERM, so this script sends the signal that lets the requests finish.
name=${0##*/} directories=$PATH:/usr/sbin IFS=:
if [ "$name" = nginx ]; then signal=QUIT; else signal=WINCH; fi
for directory in $directories; do
    # shellcheck disable=SC3013  # dash and BusyBox have -ef
    if [ -x "$directory/$name" ] && [ ! "$directory/$name" -ef "$0" ]; then break; fi
done
# The server gets its own process group: TERM can be sent to this one, and Apache signals its own.
setsid "$directory/$name" "$@" &
server=$!
trap 'kill -$signal $server' TERM INT QUIT "$signal"
while :; do
    wait $server
    status=$?
    kill -0 $server 2>/dev/null || exit $status
done
