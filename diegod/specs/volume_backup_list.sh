# Prints all snapshots of the repository as restic's JSON. It takes no lock, so it never waits.

if ! open_repository || ! run snapshots --json --no-lock; then
    cat /tmp/err >&2
    exit 1
fi
cat /tmp/out
cat /tmp/err >&2 # restic skips a snapshot that it can't read, with a warning
