# The entry point of a staging task. It runs build.sh, and keeps the build's secrets out of the
# log, the image and the cache.
# shellcheck disable=SC2154,SC1091  # parameters.sh is generated, and sets the variables
exec 2>&1
set -u
scripts=/diegod/scripts
cache=/diegod/cache
. "$scripts/parameters.sh"
# Only bash passes on a variable such as a.b. The link applies to this container, not to the image.
if [ -n "$needs_bash" ]; then
    . "$scripts/restart_in_bash.sh"
    if [ -x /bin/bash ]; then ln -sf /bin/bash /bin/sh; else
        echo "warning: the build does not get $needs_bash, because $build_image has no /bin/bash"
    fi
fi

fail() {
    printf 'error: %s\n' "$*"
    exit 1
}

empty_cache() {
    find "$cache" -mindepth 1 -maxdepth 1 -exec rm -rf {} +
}

# Writes the texts to mask and to search for. /dev/shm is in memory.
write_patterns() {
    set --
    while IFS= read -r path; do
        [ -n "$path" ] || continue
        if [ -d "$path" ]; then
            for file in "$path"/* "$path"/.[!.]*; do
                if [ -f "$file" ]; then set -- "$@" "$file"; fi
            done
        else
            set -- "$@" "$path"
        fi
    done <<END
$secret_paths
END
    LC_ALL=C awk -v variables="$secret_variables" -v mask=/dev/shm/diegod-mask \
        -v search="$DIEGOD_SECRET_PATTERNS" -f "$scripts/secret_patterns.awk" "$@"
}

# Prints the files below a directory that contain a secret. Fails if they cannot be searched.
files_with_secrets() {
    [ -s "$DIEGOD_SECRET_PATTERNS" ] || return 0
    # shellcheck disable=SC2016  # the inner shell expands these
    (cd "$1" && LC_ALL=C find . -type f -exec sh -c \
        'grep -lF -f "$0" "$@"; [ $? -le 1 ]' "$DIEGOD_SECRET_PATTERNS" {} +)
}

build_with_secrets() {
    : >"$cache/unchecked"
    sh "$scripts/build.sh"
    built=$?
    in_cache=$(files_with_secrets "$cache") || fail "cannot search the cache for secrets"
    if [ -n "$in_cache" ]; then
        empty_cache
        echo "warning: the cache was emptied, because these files contained a build secret:"
        printf '%s\n' "$in_cache" | sed -n "1,20s|^\\.|  $cache|p"
    fi
    rm -f "$cache/unchecked"
    [ "$built" = 0 ] || exit "$built"
    in_image=$(files_with_secrets /diegod/image) || fail "cannot search the image for secrets"
    [ -n "$in_image" ] || exit 0
    printf '%s\n' "$in_image" | sed -n '1,20s|^\.|A build secret is in the image, in |p'
    fail "the image was discarded, because these files contain a build secret." \
        "Change the build so that it does not store the secret, or pass a public value as a variable"
}

for command in awk cat chown cp find grep mkdir mv rm sed sha256sum sort tar; do
    command -v "$command" >/dev/null ||
        fail "the image $build_image has no $command, which builds need. Use a Debian-based image"
done
# The file `unchecked` remains if a build with secrets was killed.
if [ -n "$clear_cache" ] || [ -e "$cache/unchecked" ]; then empty_cache; fi
[ -n "$secret_variables$secret_paths" ] || exec sh "$scripts/build.sh"

export DIEGOD_SECRET_PATTERNS=/dev/shm/diegod-search
write_patterns || fail "cannot read the build secrets"
# The last line stops the filter, even if a background process of the build holds the pipe open.
last_line="diegod-build-finished-$$"
{
    (build_with_secrets) 2>&1
    echo $? >/dev/shm/diegod-status
    echo "$last_line"
} | LC_ALL=C sh "$scripts/mask.sh" /dev/shm/diegod-mask "$last_line"
read -r status </dev/shm/diegod-status || status=137
exit "$status"
