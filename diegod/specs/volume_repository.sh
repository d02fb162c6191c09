# The start of every backup, restore and listing script: opens the repository and runs restic.
# Runs in busybox sh. VOLUME is the volume's name, or NAME/INDEX; VOLUME_DOMAIN is its domain.
set -eu

export RESTIC_CACHE_DIR=/tmp/cache
# restic allocates buffers per CPU of the host, whatever the container's memory limit is.
export GOMAXPROCS="${GOMAXPROCS:-2}"

# A restore works in this directory. While it contains `ready` or `incoming`, the volume is a
# mixture of old and restored files.
restoring=/volume/.restoring
lock_wait_max_s=7200
child=""

fail() {
    echo "volume $VOLUME: $1" >&2
    exit 1
}

fail_with_output() {
    cat /tmp/out /tmp/err >&2
    fail "$1"
}

# restic removes its lock on SIGINT; before 0.17 it does not on SIGTERM.
stop() {
    if [ -n "$child" ]; then
        kill -INT "$child" 2>/dev/null || true
        wait "$child" || true
        restic unlock >/dev/null 2>&1 || true # a lock that restic was just creating stays behind
    fi
    exit 143
}
trap stop TERM INT

# Runs restic once, with its output in /tmp/out and /tmp/err.
run() {
    restic "$@" >/tmp/out 2>/tmp/err &
    child=$!
    status=0
    wait "$child" || status=$?
    child=""
    if [ "$status" -gt 128 ]; then # killed, probably for lack of memory: its lock is stale
        restic unlock >/dev/null 2>&1 || true
    fi
    return "$status"
}

is_locked() {
    grep -q 'repository is already locked' /tmp/err
}

# Like `run`, but removes stale locks and waits for live ones. A lock is stale if it has not been
# refreshed for 30 minutes, or if it has this container's host name and its process is gone. The
# cell gives a volume's next backup the host name of the previous one for that reason.
run_when_unlocked() {
    attempts=0
    waiting_since=$(date +%s)
    report_at=0
    until run "$@"; do
        is_locked || return "$status"
        waited=$(($(date +%s) - waiting_since))
        [ "$waited" -lt "$lock_wait_max_s" ] || return "$status"
        if [ "$attempts" -gt 0 ] && [ "$waited" -ge "$report_at" ]; then
            holder=$(sed -n 's/.* by PID [0-9]* on \([^ ]*\).*/\1/p' /tmp/err | head -n 1)
            echo "volume $VOLUME: waiting for the repository, which ${holder:-another process}" \
                "has locked. If that process is dead, its lock expires within 30 minutes" >&2
            report_at=$((waited + 300))
        fi
        restic unlock >/dev/null 2>&1 || true
        # The fraction is random, so that two waiting tasks don't collide again and again.
        [ "$attempts" -eq 0 ] || sleep "$((attempts < 10 ? attempts - 1 : 9)).$((RANDOM % 10))"
        attempts=$((attempts + 1))
    done
}

# restic restores holes from version 0.15 on.
sparse_flag() {
    restic restore --help | grep -o -m 1 -e --sparse || true
}

opens() {
    run cat config --no-lock
}

# Fails if there is no repository to open. In a host folder each domain has its own repository;
# one at the top of the folder is used by the domains whose password opens it.
open_repository() {
    if [ "$RESTIC_REPOSITORY" != /repository ]; then
        opens
        return
    fi
    own=/repository/domain-$VOLUME_DOMAIN/restic
    if [ -e "$own/config" ]; then
        RESTIC_REPOSITORY=$own
        opens && return
        grep -q 'wrong password' /tmp/err || fail_with_output "the repository can't be opened"
    fi
    if [ -e /repository/config ]; then
        RESTIC_REPOSITORY=/repository
        opens && return
        grep -q 'wrong password' /tmp/err || fail_with_output "the repository can't be opened"
    fi
    RESTIC_REPOSITORY=$own
    [ ! -e "$own/config" ] || fail "the repository can't be opened: wrong password"
    echo "the host folder has no repository of domain $VOLUME_DOMAIN with this password" >/tmp/err
    : >/tmp/out
    return 1
}

