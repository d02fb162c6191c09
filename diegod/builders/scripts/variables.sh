# Makes the generated sh scripts among these files pass on variables such as a.b to the app.
pass_variables() {
    for generated; do
        shift
        if [ -f "$generated" ] && [ ! -L "$generated" ] && read -r first_line <"$generated"; then
            case $first_line in '#!/bin/sh' | '#!/usr/bin/env sh') set -- "$@" "$generated" ;; esac
        fi
    done
    [ $# = 0 ] || sed -i '1r /diegod/scripts/restart_in_bash.sh' "$@"
}
