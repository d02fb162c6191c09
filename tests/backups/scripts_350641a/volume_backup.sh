# What a task of `diegod volume backup` runs: the volume is at /volume, "$@" says which backups to keep.
# It counts, and gets the tag `verified`, once it was restored and compared with what restic has read.
set -eu

what=/volume${ONLY:+/$ONLY}
export RESTIC_CACHE_DIR=/tmp/cache

fail() {
    echo "volume $VOLUME: $1" >&2
    exit 1
}

# What changes snapshots needs the repository for itself: others may be backing up into it.
alone() {
    tries=0
    until restic "$@" >/tmp/said 2>&1; do
        tries=$((tries + 1))
        if ! grep -q 'already locked' /tmp/said || [ "$tries" -gt 180 ]; then
            cat /tmp/said >&2
            return 1
        fi
        sleep 10
        restic unlock >/dev/null 2>&1 || true # of those that were killed
    done
}

if ! restic cat config >/dev/null 2>/tmp/why; then
    if ! restic init >/tmp/said 2>&1; then
        cat /tmp/why /tmp/said >&2
        fail "the repository can't be opened"
    fi
    echo "a new repository is begun: without its RESTIC_PASSWORD nobody can read it"
fi

restic backup --quiet --json --host "$VOLUME" --tag unverified --exclude /volume/.restoring "$what" \
    >/tmp/backup.json || fail "not backed up, or not all of it"
told() {
    sed -n "s/.*\"$1\":\"\{0,1\}\([0-9a-f]*\).*/\1/p" /tmp/backup.json | tail -n 1
}
snapshot=$(told snapshot_id)

if ! restic restore "$snapshot" --target /tmp/restored --verify >/tmp/said 2>&1; then
    cat /tmp/said >&2
    fail "backed up, but it can't be restored: it does not count"
fi
rm -rf /tmp/restored
alone tag --set verified "$snapshot" || fail "backed up, but not marked as verified: it does not count"

printf '{"files": %s, "bytes": %s}\n' "$(told total_files_processed)" "$(told total_bytes_processed)" \
    >/tmp/result.json
echo "volume $VOLUME: $(told total_files_processed) files are backed up, restored and compared"

if [ $# -gt 0 ]; then
    alone forget --host "$VOLUME" --tag verified --group-by host "$@" --prune ||
        fail "backed up, but older backups can't be removed"
fi
