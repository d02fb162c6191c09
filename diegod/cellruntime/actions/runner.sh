# Runs a container's actions. It needs bash: other shells start background processes that permanently
# ignore INT and QUIT. `script.py` appends one function per action, and sets these variables above:
#   given    commands that restore the container's environment, which this script's variables overwrite
#   box      a busybox, or empty if its commands are in PATH
#   bash     the bash that runs this script
#   here     the directory with the downloads, and with the pipes that report exits
#   stop     the stop signal; `grace` is the number of seconds until KILL follows
#   apart    "setsid", or empty if the processes share a terminal
#   keep_home  not empty if the definition or the image sets HOME
#   tools    directories with the commands that this script needs, if there is no busybox
#
# Signals are forwarded to every running process. Each command, and each of several concurrent actions,
# has a subshell as its parent, which forwards signals and reports the exit status.

# shellcheck disable=SC2154 # script.py sets the variables above
# shellcheck disable=SC1007 # "a= b=" clears both variables
set -f
exec 3<&0 # what runs in the background would have no standard input

search=$PATH # for the container's programs
PATH=$PATH:$tools

signals="HUP INT QUIT TERM USR1 USR2 WINCH"
children= # the processes that signals are passed on to
program=  # the process of a program, whose group ends with it once it was asked to
killer=   # waits to KILL it
stopping= # it was asked to end: nothing else is begun
holding=  # somebody is being begun, who can't be told of signals yet: they wait in `held`
held=
ended=    # who of several has ended while another was begun, each with its exit status

say() {
    printf 'diegod: %s\n' "$*" >&2
}

listen() {
    local each
    for each in $signals; do
        # shellcheck disable=SC2064 # the signal's name must be expanded here
        trap "pass_on $each" "$each"
    done
}

pass_on() {
    local each
    if [ -n "$holding" ]; then
        held="$held $1"
        return
    fi
    interrupted=1
    if [ "$1" = "$stop" ]; then
        stopping=1
        [ -z "$program" ] || [ -n "$killer" ] || kill_later
    fi
    for each in $children; do
        kill -s "$1" "$each" 2>/dev/null
    done
}

release() {
    local each
    holding= # before the list is read: from now on nothing is added to it
    for each in $held; do
        pass_on "$each"
    done
    held=
}

kill_later() {
    (
        # shellcheck disable=SC2086 # split into words
        trap - $signals
        $box sleep "$grace" 3<&- &
        nap=$!
        trap 'kill "$nap" 2>/dev/null; exit' TERM
        wait "$nap"
        kill_all "$program"
    ) &
    killer=$!
}

kill_all() {
    kill -s KILL -- "-$1" 2>/dev/null || kill -s KILL "$1" 2>/dev/null
}

# await PROCESS: its exit status. A signal ends `wait` and not the process; one that came just after its
# end makes us ask for a process that is known no more, which is status 127.
await() {
    local status= latest
    while :; do
        interrupted=
        wait "$1" 2>/dev/null
        latest=$?
        [ "$latest" -eq 127 ] && [ -n "$status" ] || status=$latest
        [ -n "$interrupted" ] || return "$status"
    done
}

# program FUNCTION: what it becomes, to its end
program() {
    local status
    holding=1
    if [ -n "$stopping" ]; then
        release
        return 143
    fi
    (
        # shellcheck disable=SC2086 # split into words
        trap - $signals
        "$1"
    ) <&3 &
    program=$!
    children=$program
    release
    await "$program"
    status=$?
    children=
    if [ -n "$stopping" ]; then
        kill_all "$program"
        [ -z "$killer" ] || kill "$killer" 2>/dev/null
    fi
    program= killer=
    return "$status"
}

enter() { # FOLDER
    if ! cd "$1" 2>/dev/null; then
        say "cannot use $1 as the working directory: it is missing, not a directory, or not accessible"
        exit 126
    fi
}

find_program() { # NAME: as `found`
    local folder IFS=:
    found=
    case $1 in
    */*) found=$1 ;;
    *)
        for folder in $search; do
            if [ -f "${folder:-.}/$1" ] && [ -x "${folder:-.}/$1" ]; then
                found=${folder:-.}/$1
                break
            fi
        done
        ;;
    esac
    if [ -z "$found" ]; then
        say "cannot run $1: executable file not found in \$PATH"
        exit 127
    elif [ ! -e "$found" ]; then
        say "cannot run $1: no such file or directory"
        exit 127
    elif [ ! -f "$found" ] || [ ! -x "$found" ]; then
        say "cannot run $1: permission denied"
        exit 126
    fi
}

find_tool() { # NAME: as the array `tool`, which works whatever PATH is later
    if [ -n "$box" ]; then
        tool=("$box" "$1")
    else
        hash "$1" || exit 127
        tool=("${BASH_CMDS[$1]}")
    fi
}

# run_with USER COUNT WORD… ARGUMENT…: become the program that was `found`, in the container's
# environment. The first COUNT words are arguments of `env`, which accepts every variable name.
run_with() {
    local user=$1 count=$2
    shift 2
    if [ "$count" -eq 0 ]; then
        become "$user" "$found" "$@"
    fi
    local start=("$found")
    if [[ $found == *=* && -n $box ]]; then # env would take it for a variable
        start=("$box" start-stop-daemon -S -p "$here/none" -x "$found" --)
    elif [[ $found == *=* ]]; then
        find_tool nice
        start=("${tool[@]}" -n 0 "$found")
    fi
    find_tool env
    become "$user" "${tool[@]}" "${@:1:count}" "${start[@]}" "${@:count+1}"
}

become() { # USER PROGRAM ARGUMENT…
    local user=$1 first=$2
    shift 2
    if [ -n "$user" ]; then
        if ! home_of "${user%%:*}" >/dev/null; then
            say "user ${user%%:*} not found in /etc/passwd: when actions run as different users, each must be listed there"
            exit 126
        fi
        [ -n "$keep_home" ] || printf -v given '%s\nexport HOME=%q' "$given" "$(home_of "${user%%:*}")"
        find_tool start-stop-daemon
        set -- "${tool[@]}" -S -p "$here/none" -c "$user" -x "$first" -- "$@"
    else
        set -- "$first" "$@"
    fi
    if [ -n "$apart" ]; then
        find_tool setsid
        set -- "${tool[@]}" "$@"
    fi
    # Builtins restore the values, so no command line shows a secret.
    eval "$given"
    exec "$@" 3<&- 4<&-
}

home_of() { # NAME or number
    local name number home rest
    while IFS=: read -r name rest number rest rest home rest; do
        if [ "$name" = "$1" ] || [ "$number" = "$1" ]; then
            printf %s "$home"
            return 0
        fi
    done 2>/dev/null </etc/passwd
    printf /
    [ "$1" = 0 ]
}

unpack() { # USER FILE TO FORMAT NAME: a file that was downloaded
    cd /
    if [ -n "$1" ] && [ ! -e "$3" ]; then # we are root, who may make it anywhere
        $box mkdir -p "$3" && $box chown "$1" "$3" || exit
    fi
    given= # the container's variables are not meant for this shell
    become "$1" "$bash" -c "$unpacking" unpack "$box" "$here/$2" "$3" "$4" "$5"
}

# shellcheck disable=SC2016 # another bash runs this text
unpacking='
box=$1 file=$2 to=$3
if ! $box mkdir -p "$to"; then
    echo "diegod: the user of the download cannot create $to: choose another directory, or set user: root" >&2
    exit 1
fi
case $4 in
tar) $box tar -x -o -f "$file" -C "$to" ;;
tar.gz) $box tar -x -z -o -f "$file" -C "$to" ;;
tar.bz2) $box tar -x -j -o -f "$file" -C "$to" ;;
tar.xz) $box tar -x -J -o -f "$file" -C "$to" ;;
zip) $box unzip -o -q "$file" -d "$to" ;;
*) $box cp "$file" "$to/$5" ;;
esac
'

ask_for_upload() { # NUMBER: it is the agent that sends it; it may be away for a while
    until [ -e "$here/sent.$1" ]; do
        echo "$1" >"$here/ask"
        $box sleep 0.2
    done 3<&- 4<&-
    read -r status why <"$here/sent.$1"
    [ "$status" -eq 0 ] || say "$why"
    exit "$status"
}

# Several at a time. Each has a process, which tells the pipe ENDS when it listens to signals (one that
# came before would end it without a word), and at its end who it was, and its exit status.

open_ends() { # ENDS
    exec 4<>"$here/$1"
    ended=
}

# shellcheck disable=SC2030,SC2031 # the subshell has its own list of children
begin() { # ENDS WHO FUNCTION
    local who status
    holding=1
    (
        children= program= killer= holding= held=
        listen
        echo "listens $2" >"$here/$1"
        "$3"
        echo "$2 $?" >"$here/$1"
    ) <&3 4<&- &
    children="$children $!"
    until read -r who status <&4 && [ "$who" = listens ]; do
        [ -z "$status" ] || ended="$ended $who $status"
    done
    release
}

next_end() { # as `who` and `status`. It fails once all are asked to end: then only their ends count
    if [ -n "$ended" ]; then
        # shellcheck disable=SC2086 # split into words
        set -- $ended
        who=$1 status=$2
        shift 2
        ended=$*
        return 0
    fi
    until read -r who status <&4; do
        if [ -n "$stopping" ]; then
            status=143
            return 1
        fi
    done
}

end_all() { # who is left is asked to end, if it was not yet, and seen off
    local each
    if [ -z "$stopping" ]; then
        for each in $children; do
            kill -s "$stop" "$each" 2>/dev/null
        done
    fi
    for each in $children; do
        await "$each"
    done
    children=
    exec 4<&-
}

# The actions that hold others. Each returns an exit status.

serial() { # FUNCTION…
    local each
    for each; do
        [ -z "$stopping" ] || return 143
        "$each" || return
    done
}

parallel() { # ENDS FUNCTION…: all of them to their ends; the first failure counts
    local ends=$1 left=0 failure=0 who status each
    shift
    [ -z "$stopping" ] || return 143
    open_ends "$ends"
    for each; do
        begin "$ends" "$left" "$each"
        left=$((left + 1))
    done
    while [ "$left" -gt 0 ] && next_end; do
        left=$((left - 1))
        [ "$failure" -ne 0 ] || failure=$status
    done
    end_all
    [ "$left" -eq 0 ] || failure=143
    return "$failure"
}

codependent() { # ENDS FUNCTION…: the end of one is that of all, and always a failure
    local ends=$1 count=0 who status each
    shift
    [ -z "$stopping" ] || return 143
    open_ends "$ends"
    for each; do
        begin "$ends" "$count" "$each"
        count=$((count + 1))
    done
    if next_end && [ -z "$stopping" ]; then
        shift "$who"
        say "$(name_of "$1") exited with status $status: stopping the other actions"
    fi
    end_all
    [ "$status" -ne 0 ] || status=1
    return "$status"
}

limited() { # ENDS SECONDS FUNCTION: 124 where it takes longer, as `timeout` has it
    local ends=$1 seconds=$2 who status
    [ -z "$stopping" ] || return 143
    open_ends "$ends"
    begin "$ends" 0 "$3"
    begin "$ends" 1 nap
    if ! next_end || [ -n "$stopping" ]; then
        status=143
    elif [ "$who" -eq 1 ]; then
        say "$(name_of "$3") timed out after $seconds s: stopping it"
        status=124
    fi
    end_all
    return "$status"
}

nap() {
    local grace=0 # sleep ignores some stop signals, and misses any while it starts
    program nap_on
}

nap_on() {
    exec $box sleep "$seconds" 3<&- 4<&-
}

attempt() { # FUNCTION: its failure is none
    local status
    "$1" && return
    status=$?
    [ -n "$stopping" ] || say "$(name_of "$1") failed with status $status: ignored because it is in a try action"
    return 0
}

told() { # START SUCCESS FAILURE FUNCTION
    local status
    [ -z "$1" ] || printf '%s\n' "$1"
    "$4"
    status=$?
    if [ "$status" -eq 0 ]; then
        [ -z "$2" ] || printf '%s\n' "$2"
    elif [ -n "$3" ]; then
        printf '%s: exit status %s\n' "$3" "$status"
    fi
    return "$status"
}

listen
