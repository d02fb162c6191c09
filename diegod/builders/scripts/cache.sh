# Functions that prevent a tool from reusing an outdated result in its cache.

# reset_if_changed KEY DIRECTORY...: removes caches whose own keys do not cover what KEY describes.
reset_if_changed() {
    key_file=$2.key
    [ "$(cat "$key_file" 2>/dev/null)" != "$1" ] || return 0
    new_key=$1
    shift
    rm -rf "$@"
    mkdir -p "${key_file%/*}"
    echo "$new_key" >"$key_file"
}

# All uploaded files have the same modification time. Tools that compare it would miss a change.
# The arguments are an expression of find for the directories to skip.
touch_sources() {
    find . \( -name node_modules "$@" \) -prune -o -type f -writable -exec touch -r "$DIEGOD_STARTED" {} +
}

# Prints the checksums of the files that match an expression of find.
checksums() {
    find . -name node_modules -prune -o ! -type d \( "$@" \) -exec sha256sum {} + 2>/dev/null | LC_ALL=C sort
}

compiler_variables() {
    env | grep -E '^(CC|CXX|(C|CXX|CPP|LD|RUST)FLAGS|CMAKE_[A-Z_]*|PKG_CONFIG_PATH)=' | LC_ALL=C sort
}
