# Builds a Dockerfile with buildah, and writes the image to /diegod/image as an OCI layout.
# It needs only bash, coreutils, grep and buildah.
# shellcheck disable=SC2154,SC1091  # parameters.sh is generated, and sets the arrays
exec 2>&1
set -uo pipefail
export LC_ALL=C
scripts=/diegod/scripts cache=/diegod/cache output=/diegod/image
work=/dev/shm/diegod # in memory, because it holds the secrets
result=localhost/diegod-result
options=()
. "$scripts/parameters.sh"

fail() {
    printf 'error: %s\n' "$*"
    exit 1
}

# The official image is configured for fuse-overlayfs, which would need a device of the host.
configure_buildah() {
    export CONTAINERS_STORAGE_CONF=$work/storage.conf CONTAINERS_CONF=$work/containers.conf
    export CONTAINERS_REGISTRIES_CONF=$work/registries.conf BUILDAH_ISOLATION=chroot TMPDIR=/var/tmp
    unset STORAGE_DRIVER STORAGE_OPTS
    printf '[storage]\ndriver = "overlay"\ngraphroot = "%s"\nrunroot = "%s"\n' \
        "$cache/storage" "$work/run" >"$CONTAINERS_STORAGE_CONF"
    : >"$CONTAINERS_CONF"
    echo 'unqualified-search-registries = ["docker.io"]' >"$CONTAINERS_REGISTRIES_CONF"
    # buildah would try to raise these limits, which it cannot do in a user namespace.
    local processes
    processes=$(ulimit -Hu)
    options+=("--ulimit=nofile=$(ulimit -Hn)" "--ulimit=nproc=${processes/unlimited/1048576}")
    # Older versions give these to RUN, and fail because this container lacks them.
    options+=(--cap-drop=CAP_MKNOD --cap-drop=CAP_NET_RAW)
}

open_cache() {
    if [[ $clear_cache || -e $cache/discard ]]; then rm -rf "${cache:?}"/*; fi
    # The directories of `RUN --mount=type=cache`. Their parent's name depends on buildah's version.
    mkdir -p "$cache/mounts"
    ln -s "$cache/mounts" "$TMPDIR/buildah-cache"
    ln -s "$cache/mounts" "$TMPDIR/buildah-cache-0"
    # A build that was killed leaves its containers.
    buildah rm --all >/dev/null || {
        : >"$cache/discard"
        fail "buildah cannot use its storage. A builder cell needs Linux 5.19 or newer, and a" \
            "data directory on ext4, XFS or Btrfs"
    }
}

# The cell has pulled the images, so this container needs no registry logins.
load_images() {
    local number id
    for number in "${!images[@]}"; do
        { id=$(buildah pull --quiet "dir:/diegod/images/$number") &&
            buildah tag "$id" "${images[number]}"; } || fail "cannot load the image ${images[number]}"
        echo "$id" >>"$work/used"
    done
}

add_arguments() {
    local number variable
    for number in "${!arguments[@]}"; do
        variable=BUILD_ARG_$number
        options+=("--build-arg=${arguments[number]}=${!variable-}")
    done
}

add_secrets() {
    local number variable file files=()
    for number in "${!secrets[@]}"; do
        variable=BUILD_SECRET_$number file=/diegod/secrets/$number
        if [[ ! -e $file ]]; then
            file=$work/secret-$number
            printf %s "${!variable}" >"$file"
            unset "$variable"
        fi
        files+=("$file")
        options+=("--secret=type=file,id=${secrets[number]},src=$file")
    done
    bash "$scripts/secret_patterns.sh" "$work/mask" "$work/search" "${files[@]}" ||
        fail "cannot read the build secrets"
}

# The Docker format is needed for HEALTHCHECK, SHELL and ONBUILD.
run_buildah() {
    local name ignore_file=/dev/null context=/diegod/source
    # Recent versions open a file for writing before they mount it, even if the mount is read-only.
    if grep -ohi -e '--mount=[^ ]*' "$context/$dockerfile" | grep -vE 'type=(cache|secret|tmpfs|ssh)' >/dev/null; then
        context=$TMPDIR/context
        cp -dR --preserve=mode,timestamps /diegod/source "$context" 2>&1 || return
    fi
    for name in .containerignore .dockerignore "$dockerfile.dockerignore"; do
        if [[ -f /diegod/source/$name ]]; then ignore_file=/diegod/source/$name; fi
    done
    # The build ends with the selected stage, and then sets the commit's variable.
    { head -n "${last_line_number:--0}" "/diegod/source/$dockerfile" && printf '\n%s\n' "$suffix"; } >"$work/Dockerfile"
    buildah build --layers --force-rm --format=docker --pull-never --tag="$result" \
        --ignorefile="$ignore_file" --file="$work/Dockerfile" \
        "${contexts[@]}" "${options[@]}" "$context" 2>&1
}

# The last line stops the filter, even if a background process of the build holds the pipe open.
build_image() {
    local last_line=diegod-build-finished-$$
    {
        run_buildah
        status=$?
        echo "$last_line"
        exit "$status"
    } | bash "$scripts/mask.sh" "$work/mask" "$last_line" | tee "$TMPDIR/log"
}

# buildah's own OCI output would drop the HEALTHCHECK.
write_layout() {
    local blobs=$output/blobs/sha256 digest size
    mkdir -p "$blobs"
    buildah push --quiet --disable-compression "$result" "dir:$blobs" || return
    read -r digest _ < <(sha256sum "$blobs/manifest.json")
    size=$(wc -c <"$blobs/manifest.json")
    mv "$blobs/manifest.json" "$blobs/$digest"
    rm "$blobs/version"
    echo '{"imageLayoutVersion":"1.0.0"}' >"$output/oci-layout"
    printf '{"schemaVersion":2,"manifests":[{"mediaType":"%s","digest":"sha256:%s","size":%s}]}' \
        application/vnd.docker.distribution.manifest.v2+json "$digest" "$size" >"$output/index.json"
}

# The layers are not compressed, so this also finds a file that a later step has deleted.
reject_stored_secrets() {
    [[ -s $work/search ]] || return 0
    grep -rqF -f "$work/search" "$output/blobs"
    case $? in
    0)
        : >"$cache/discard"
        buildah rmi --all --force >/dev/null
        fail "the image was discarded, because it contains a build secret. Change the Dockerfile" \
            "so that no step stores the secret in a file"
        ;;
    1) ;;
    *) fail "cannot search the image for secrets" ;;
    esac
}

# buildah prints the ID of each step's image. Removing an image also removes its unused parents.
remove_unused_layers() {
    local id
    for id in $(buildah images --quiet | sort -u); do
        grep -qF "${id:0:11}" "$work/used" "$TMPDIR/log" ||
            buildah rmi --force "$id" >/dev/null
    done
}

for command in buildah cut grep head sha256sum sort tee tr; do
    command -v "$command" >/dev/null ||
        fail "the build image has no $command. Check the cluster setting base-image.buildah"
done
mkdir -m 700 "$work"
: >"$work/used"
configure_buildah
open_cache
load_images
add_arguments
add_secrets
build_image || exit
write_layout || fail "cannot write the image"
reject_stored_secrets
remove_unused_layers || echo "warning: some unused layers remain in the build cache"
