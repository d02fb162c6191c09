# What a task of `diegod volume restore` runs: the volume is at /volume, and nothing else uses it.
set -eu

export RESTIC_CACHE_DIR=/tmp/cache

fail() {
    echo "volume $VOLUME: $1" >&2
    exit 1
}

restic snapshots --json --host "$FROM" --tag verified "${SNAPSHOT:-latest}" >/tmp/found 2>/tmp/said || {
    cat /tmp/said >&2
    fail "the backups can't be read"
}
snapshot=$(sed -n 's/.*"short_id":"\([0-9a-f]*\)".*/\1/p' /tmp/found)
[ -n "$snapshot" ] || fail "there is no verified backup ${SNAPSHOT:+$SNAPSHOT }of volume $FROM in this repository"

restored() {
    restic restore "$snapshot" --target "$1" --verify >/tmp/said 2>&1 || {
        cat /tmp/said >&2
        fail "snapshot $snapshot can't be restored"
    }
}

if grep -q '"paths":\["/volume"\]' /tmp/found; then
    # All of it: what was there goes once the backup is whole beside it.
    aside=/volume/.restoring
    rm -rf "$aside"
    restored "$aside"
    find /volume -mindepth 1 -maxdepth 1 ! -path "$aside" -exec rm -rf {} +
    find "$aside/volume" -mindepth 1 -maxdepth 1 -exec mv {} /volume/ \;
    chown "$(stat -c %u:%g "$aside/volume")" /volume
    chmod "$(stat -c %a "$aside/volume")" /volume
    rm -rf "$aside"
else
    restored /
fi
echo "volume $VOLUME: snapshot $snapshot is restored and compared"
