# Replaces /volume, or the path ONLY in it, with the contents of the snapshot SNAPSHOT.
# The old files are deleted last. The name of the restored tree in $restoring records the step:
#
#   staging    restic is writing it; the volume is unchanged
#   ready      it is complete and on disk; the old files are being moved to `old`
#   incoming   the restored files are being moved into the volume
#   done       only the cleanup is left
#
# The next restore first completes one that was interrupted at `ready` or `incoming`.

step() {
    sync -f /volume
    mv -T "$restoring/$1" "$restoring/$2"
    sync -f /volume
}

exists() {
    [ -e "$1" ] || [ -L "$1" ]
}

# Renames $1 to $2. Something is there already only if a task wrote to a half-restored volume.
move() {
    if exists "$2"; then
        mv "$2" "$(mktemp -d "$restoring/old/extra.XXXXXX")/"
    fi
    mv -T "$1" "$2"
}

# Moves all entries of the directory $1 into the directory $2.
move_entries() {
    for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
        if exists "$entry" && [ "$entry" != "$restoring" ]; then
            move "$entry" "$2/${entry##*/}"
        fi
    done
}

# `target` is what gets replaced: "" for everything, else "/PATH".
swap() {
    target=$(cat "$restoring/target")
    if [ -d "$restoring/ready" ]; then
        mkdir -p "$restoring/old"
        if [ -z "$target" ]; then
            move_entries /volume "$restoring/old"
        elif exists "/volume$target"; then
            move "/volume$target" "$restoring/old/${target##*/}"
        fi
        step ready incoming
    fi
    new=$restoring/incoming/volume
    if [ -z "$target" ]; then
        move_entries "$new" /volume
    elif exists "$new$target"; then
        move "$new$target" "/volume$target"
    fi
    chown "$(stat -c %u:%g "$new")" /volume
    chmod "$(stat -c %a "$new")" /volume
    step incoming done
    rm -rf "$restoring"
}

# ONLY itself, or the first of its parent directories that the volume does not have.
find_target() {
    target=""
    rest=$ONLY
    while [ -n "$rest" ]; do
        target=$target/${rest%%/*}
        case $rest in */*) rest=${rest#*/} ;; *) break ;; esac
        exists "/volume$target" || break
        if [ -L "/volume$target" ] || [ ! -d "/volume$target" ]; then
            fail "$ONLY can't be restored: ${target#/} is not a directory in the volume"
        fi
    done
}

# A lock that a killed prune has left must not delay a restore. Reading without a lock is safe: if
# a live prune removes data meanwhile, the restore fails or its verification does.
stage() {
    sparse=$(sparse_flag)
    if [ -n "$sparse" ] && run snapshots --json --no-lock "$SNAPSHOT"; then
        ! grep -q '"holes_mb=0"' /tmp/out || sparse=""
    fi
    # shellcheck disable=SC2086
    set -- restore "$SNAPSHOT" --target "$restoring/staging" --verify $sparse
    run "$@" && return
    is_locked || return 1
    echo "volume $VOLUME: the repository is locked; reading it without a lock" >&2
    run "$@" --no-lock && return
    rm -rf "$restoring/staging"
    run_when_unlocked "$@"
}

if [ -L "$restoring" ] || { [ -e "$restoring" ] && [ ! -d "$restoring" ]; }; then
    fail "${restoring#/volume/} is not a directory; a restore needs that name. Rename it"
fi
if [ -d "$restoring/ready" ] || [ -d "$restoring/incoming" ]; then
    echo "volume $VOLUME: completing an interrupted restore first"
    swap
fi
open_repository || fail_with_output "the repository can't be opened"
find_target

short=$(printf %.8s "$SNAPSHOT")
rm -rf "$restoring/staging" "$restoring/old" "$restoring/done"
mkdir -p "$restoring"
if ! stage || ! exists "$restoring/staging/volume${ONLY:+/$ONLY}"; then
    rm -rf "$restoring/staging"
    rm -f "$restoring/target"
    rmdir "$restoring" 2>/dev/null || true
    fail_with_output "snapshot $short can't be restored; the volume is unchanged"
fi
printf %s "$target" >"$restoring/target"
step staging ready
swap
echo "volume $VOLUME: snapshot $short${ONLY:+ (only $ONLY)} is restored and compared"
