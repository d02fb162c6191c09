# Functions for the scripts of the built-in builders.
step() {
    printf -- '-----> %s\n' "$*"
}

# fail STATUS MESSAGE. Status 137 is passed on, because it means that a process was killed.
fail() {
    status=$1
    shift
    printf 'error: %s\n' "$*"
    if [ "$status" = 137 ]; then exit 137; fi
    exit 1
}

digest() {
    sha256sum | sed 's/ .*//'
}

# keyed_directory NAME KEY...: prints a directory in the cache, which is empty if the key is new.
keyed_directory() {
    parent=$DIEGOD_CACHE/$1
    directory=$parent/$(echo "$DIEGOD_BASE_ID $*" | digest)
    [ -d "$directory" ] || rm -rf "$parent"
    mkdir -p "$directory"
    echo "$directory"
}

# save_archive FILE TAR_ARGUMENT...: the archive appears by a rename, so it is never incomplete.
save_archive() {
    file=$1
    shift
    tar -cf "$file.new" "$@"
    mv "$file.new" "$file"
}

# Runs a script of the app, which may have lost its mode or have Windows line ends.
run_file() {
    sed -i 's/\r$//' "$1"
    chmod +x "$1"
    "$@"
}

run_hook() {
    [ -f "$1" ] || return 0
    step "Running $1"
    run_file "$1" || fail $? "$1 failed"
}

# Runs the Node.js step and build.command, if the app has them, and then the arguments while
# node_modules exists.
build_assets() {
    if [ -n "${assets_script:-}" ]; then sh -ec "$assets_script" sh "$@"; else run_build_command && "$@"; fi
}

# Whether build.command has created the web process's program, so that no compiler has to run.
is_compiled() {
    [ -f "${program:-}" ] && step "The command has built $program"
}
