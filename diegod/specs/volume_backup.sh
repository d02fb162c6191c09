# Backs up /volume, or the path ONLY in it. "$@" is the retention policy, as restic's flags.
# A snapshot gets the tag `verified` after it has been restored and compared.

what=/volume${ONLY:+/$ONLY}
# The cell reports the generation when the task starts: a stored schedule outlives its volume.
generation=${DIEGOD_VOLUME_GENERATION:-unknown}
owner=$VOLUME_DOMAIN/$VOLUME@$generation

restore_state() {
    ls "$restoring" 2>/dev/null || true
}

create_repository() {
    cat /tmp/err >/tmp/why
    case $RESTIC_REPOSITORY in
    /repository/*)
        # Two concurrent `restic init` in one place damage the repository; only one rename wins.
        mkdir -p "${RESTIC_REPOSITORY%/*}"
        new=$(mktemp -d "$RESTIC_REPOSITORY.XXXXXX")
        if run init --repo "$new" && mv -T "$new" "$RESTIC_REPOSITORY" 2>/tmp/err; then
            return 0
        fi
        rm -rf "$new"
        ;;
    *) run init && return 0 ;;
    esac
    cat /tmp/err >>/tmp/why
    return 1
}

# Since 0.17, status 10 means that the storage works and has no repository. Earlier versions print
# only the cause.
is_missing() {
    case $RESTIC_REPOSITORY in /repository/*) return 0 ;; esac
    causes='config: no such file or directory|(file|specified key|specified bucket|>) does not exist'
    [ "$status" -eq 10 ] || grep -Eq "unable to open config file: .*($causes)" /tmp/err
}

# restic exits with status 3 if it could not read a file; before 0.18 also if one was deleted
# between listing and reading, which is normal in a volume that is in use.
only_deleted_files_were_missed() {
    [ "$status" -eq 3 ] && grep -q '^error: ' /tmp/err &&
        ! grep '^error: ' /tmp/err | grep -qv ': no such file or directory$'
}

snapshot_ids() {
    grep -o '"id":"[0-9a-f]\{64\}"' /tmp/out | cut -d '"' -f 4
}

if [ -n "$ONLY" ]; then
    [ -e "$what" ] || [ -L "$what" ] || fail "--only $ONLY: the volume has no such path"
    [ "$(realpath "$what" 2>/dev/null)" = "$what" ] ||
        fail "--only $ONLY: the path must be inside the volume, without symbolic links"
fi
if [ -d "$restoring/ready" ] || [ -d "$restoring/incoming" ]; then
    fail "not backed up: a restore is running or was interrupted. Run diegod volume restore again"
fi
state_before=$(restore_state)

if ! open_repository; then
    is_missing || fail_with_output "the repository can't be opened"
    if create_repository; then
        echo "created a new repository: nobody can read it without its RESTIC_PASSWORD"
    elif ! opens; then
        cat /tmp/why >&2
        fail "the repository can't be opened"
    fi
fi

# What failed or killed backups have left. It is removed only after this backup is verified.
run snapshots --json --no-lock --host "$owner" --tag unverified --path "$what" ||
    fail_with_output "the repository can't be read"
leftovers=$(snapshot_ids)

# Fails if the new snapshot cannot be restored.
back_up() {
    run_when_unlocked backup --host "$owner" --tag unverified --exclude "$restoring" "$@" "$what" ||
        only_deleted_files_were_missed || fail_with_output "the backup failed or is incomplete"
    snapshot=$(sed -n 's/^snapshot \([0-9a-f]*\) saved$/\1/p' /tmp/out)
    [ -n "$snapshot" ] || fail_with_output "restic did not report a snapshot"
    [ "$(restore_state)" = "$state_before" ] ||
        fail "the backup is not valid: a restore changed the volume while it was read"
    rm -rf /tmp/restored
    # shellcheck disable=SC2046
    run_when_unlocked restore "$snapshot" --target /tmp/restored --verify $(sparse_flag)
}

# restic does not upload data that its index lists, even if the storage has lost that data.
damage=""
if ! back_up; then
    damage="the repository had lost data. Check its storage: earlier backups may be unusable"
    run_when_unlocked repair index || run_when_unlocked rebuild-index ||
        fail_with_output "the backup is not valid: it can't be restored, nor the index repaired"
    back_up --force || fail_with_output "the backup is not valid: it can't be restored"
fi
[ -e "/tmp/restored$what" ] || fail "the backup is not valid: $what was deleted while it was read"
find /tmp/restored -type f -exec stat -c %s {} + >/tmp/sizes
files=$(wc -l </tmp/sizes)
bytes=$(awk '{ sum += $1 } END { printf "%.0f", sum }' /tmp/sizes)
rm -rf /tmp/restored

# Without holes, a restore allocates every block. A database relies on that when the disk is full.
holes_mb=$(find "$what" -type f -size +1024k -exec stat -c '%s %b' {} + 2>/dev/null |
    awk '$1 > $2 * 512 { sum += $1 - $2 * 512 } END { printf "%d", sum / 1048576 }')

# Tagging changes the snapshot's id, so a tag identifies it from here on. `restic tag` exits with
# status 0 even if it has changed nothing.
this=backup=$snapshot
if ! run_when_unlocked tag --set "verified,$this,files=$files,bytes=$bytes,holes_mb=$holes_mb" \
    "$snapshot" ||
    ! run snapshots --json --no-lock --host "$owner" --tag "verified,$this" ||
    [ -z "$(snapshot_ids)" ]; then
    fail_with_output "the backup is not valid: it can't be marked as verified"
fi
printf '{"files": %s, "bytes": %s}\n' "$files" "$bytes" >/tmp/result.json
echo "volume $VOLUME: $files files are backed up, restored and compared"
[ -z "$damage" ] || fail "backed up, but $damage"
# The other backups are checked too. Without a lock, because other volumes would have to wait.
check="check --quiet --read-data-subset=$((RANDOM % 28 + 1))/28"
# shellcheck disable=SC2086
run $check --no-lock || run_when_unlocked $check ||
    fail_with_output "backed up, but the repository is damaged: earlier backups may be unusable"

if [ "$generation" = unknown ]; then
    [ $# -eq 0 ] || echo "volume $VOLUME: older backups are kept until this cell is upgraded" >&2
    exit 0
fi
if [ "$bytes" -eq 0 ]; then
    [ $# -eq 0 ] || echo "volume $VOLUME: older backups are kept, because this one is empty" >&2
    exit 0
fi
if [ -n "$leftovers" ]; then
    # shellcheck disable=SC2086
    run_when_unlocked forget --prune $leftovers ||
        fail_with_output "backed up, but unverified snapshots can't be removed"
fi
if [ $# -gt 0 ]; then
    # --keep-tag: a snapshot that a wrong clock has dated in the future must not displace this one.
    run_when_unlocked forget --prune --host "$owner" --tag verified --path "$what" \
        --group-by host,paths --keep-tag "$this" "$@" ||
        fail_with_output "backed up, but older backups can't be removed"
fi
