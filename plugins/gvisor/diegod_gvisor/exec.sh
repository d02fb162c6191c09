#!/bin/sh
# Supervises a command in a container, under busybox. The parent is the command's subreaper.
#
#     exec.sh run ID COMMAND...    run the command, and then kill its descendants
#     exec.sh keep ID COMMAND...   run the command, and leave its descendants running
#     exec.sh kill ID PID          kill the command whose subreaper has this PID, with its descendants
#
# A running container retains this file across an upgrade, so the arguments must not change.

# Kills the subreaper's children until it has none. It adopts the children of each.
kill_children() { # PID
    before=none
    while :; do
        children='' killed=''
        read -r children <"/proc/$1/task/$1/children"
        for child in $children; do
            [ "$child" != $$ ] || continue
            read -r stat <"/proc/$child/stat" || continue
            case ${stat##*) } in Z*) ;; *) kill -9 "$child" && killed=yes ;; esac
        done
        [ -z "$killed" ] && [ "$children" = "$before" ] && return
        before=$killed$children # a killed process may pass on its children after the next listing
    done
}

if [ "$1" = kill ]; then
    read -r stat <"/proc/$3/cmdline"
    case $stat in *"$2"*) ;; *) exit 0 ;; esac # another process has that PID by now
    # A stopped subreaper cannot exit, which would pass its children to the container's init.
    while kill -STOP "$3" && read -r stat <"/proc/$3/stat"; do
        case ${stat##*) } in [TtZ]*) break ;; esac
    done
    kill_children "$3"
    kill -9 "$3"
    exit 0
fi

# The shell survives the signals for the command, and does not report how that has exited.
trap : HUP INT QUIT ABRT USR1 USR2 PIPE ALRM TERM VTALRM PROF IO PWR
exec 3>&2 2>/dev/null
(shift 2 && exec "${0%/*}/tini" -s -g -- "$@" 2>&3 3>&-)
set -- "$1" $?
[ "$1" = keep ] || kill_children "$PPID"
exit "$2"
