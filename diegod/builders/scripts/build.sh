# The steps that all builders share: copies the source to /app, installs the system packages, runs
# the plan's script, and assembles the image's layer. For an app in a workspace, the source is the
# workspace `top`, and /app links to its directory `member`.
# shellcheck disable=SC2154,SC1091  # parameters.sh is generated, and sets the variables
set -eu
scripts=/diegod/scripts
. "$scripts/parameters.sh"
. "$scripts/hidden.sh"
export DIEGOD_CACHE=/diegod/cache/builder DIEGOD_IMAGE_ROOT=/diegod/image DIEGOD_BASE_ID
export DIEGOD_SECRET_PATHS="$secret_paths" DIEGOD_TOOLS=/tmp/diegod-tools DIEGOD_MEMORY_MB="$memory_mb" DIEGOD_JOBS
DIEGOD_JOBS=$(awk -v cpus="$(nproc 2>/dev/null || echo 1)" -v jobs=$((memory_mb / 512)) -v limit="$memory_mb" \
    'BEGIN { print (limit == 0 || jobs > cpus ? cpus : jobs < 1 ? 1 : jobs) }')

# Prints a hash of the image's name and of the files that list its installed software.
base_id() {
    {
        echo "$build_image"
        cat /etc/os-release /etc/passwd /etc/group /etc/ld.so.cache /var/lib/dpkg/status \
            /lib/apk/db/installed 2>/dev/null || true
    } | sha256sum | sed 's/ .*//'
}

# copy_tree FROM TO: copies a directory's contents, without the secret files that are mounted in it.
copy_tree() {
    mkdir -p "$2"
    case $secret_paths in
    *"$top"/*)
        printf '%s\n' "$secret_paths" | sed -n "s|^$top/|./|p" >/tmp/diegod-excluded
        tar -C "$1" -X /tmp/diegod-excluded -cf /tmp/diegod-copy.tar .
        tar -C "$2" -xpf /tmp/diegod-copy.tar
        rm /tmp/diegod-copy.tar
        ;;
    *) cp -a "$1/." "$2" ;;
    esac
}

# Many libraries look up the current user's name.
add_app_user() {
    mkdir -p "$DIEGOD_IMAGE_ROOT/etc"
    add_account passwd "${app_user%:*}" "app:x:$app_user::/app:/bin/sh"
    add_account group "${app_user#*:}" "app:x:${app_user#*:}:"
}

add_account() {
    if grep -qs -e "^[^:]*:[^:]*:$2:" -e '^app:' "/etc/$1"; then return; fi
    { cat "/etc/$1" 2>/dev/null || true; echo "$3"; } >"$DIEGOD_IMAGE_ROOT/etc/$1"
}

report_failure() {
    if [ "$1" = 137 ]; then
        echo "A build process was killed, probably at the memory limit. Raise it with --build-memory."
    elif [ -n "$withheld" ]; then
        echo "note: the build does not receive the app's secrets ($withheld). If it needs one," \
            "pass a placeholder with --build-env, the secret with --build-secret, or its databases with --build-db."
    fi
    exit "$1"
}

mkdir -p "$DIEGOD_CACHE"
DIEGOD_BASE_ID=$(base_id)
if [ -n "$packages" ]; then
    sh "$scripts/apt.sh"
    DIEGOD_BASE_ID=$(base_id)
fi
[ -z "$tools" ] || sh "$scripts/tools.sh"
copy_tree /diegod/source "$top"
rm -f "$top/${hidden_list##*/}" "$top/${build_only_list##*/}"
chown 0:0 "$top"
if [ -n "$member" ]; then
    rm -rf /app
    ln -s "${top#/}/$member" /app
fi
cd -P /app
DIEGOD_STARTED=$(mktemp)
export DIEGOD_STARTED DIEGOD_TOP="$top"
sh -e "$scripts/plan.sh" || report_failure $?

if [ ! -d "/app/$output_directory" ]; then
    echo "error: the build did not create the directory $output_directory"
    exit 1
fi
# Many frameworks serve these directories. Apache needs .htaccess and included code.
if [ -f "$hidden_list" ]; then
    unchanged_hidden -newer | LC_ALL=C grep -aE '/(public|static)/' | LC_ALL=C grep -aEv '/\.[^/]*$|\.php$' | for_lines rm -f
    unchanged_hidden -newer "$build_only_list" | for_lines rm -f
fi
output=/app/$output_directory target=$DIEGOD_IMAGE_ROOT/app
if [ -n "$member" ] && [ "$output_directory" = . ]; then
    output=$top target=$DIEGOD_IMAGE_ROOT$top
    cp -P /app "$DIEGOD_IMAGE_ROOT/app"
fi
copy_tree "$output" "$target"
chown -hR "$app_user" "$target"
chmod 755 "$target"
if [ -n "$runs_on_build_image" ]; then add_app_user; fi
