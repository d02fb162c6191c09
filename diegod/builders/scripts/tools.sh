# Extracts the files of the plan's tool images into the cache, and links them in $DIEGOD_TOOLS.
# shellcheck disable=SC2154,SC1091  # parameters.sh is generated, and sets the variables
set -eu
. /diegod/scripts/parameters.sh

# extract IMAGE_DIRECTORY TARGET PATH...: most layers lack the paths, which is no error.
extract() {
    image=$1 target=$2
    shift 2
    layers=$(tr -d ' \t\n' <"$image/manifest.json" | sed 's/"config":{[^}]*}//' |
        grep -o '"digest":"sha256:[0-9a-f]*' | sed 's/.*://')
    for layer in $layers; do
        # Some tools write layers without the padding at the end, which GNU tar requires.
        if { gzip -dcf "$image/$layer"; head -c 2048 /dev/zero; } |
            LC_ALL=C tar -C "$target" -xof - --exclude '.wh.*' "$@" 2>&1 |
            grep -iv -e 'not found in archive' -e 'previous errors'; then return 1; fi
    done
    (cd "$target" && ls -d "$@" >/dev/null)
}

mkdir -p "$DIEGOD_TOOLS"
printf '%s\n' "$tools" | while read -r name paths; do
    parent=/diegod/cache/tools/$name
    directory=$parent/$({ echo "$paths"; cat "/diegod/images/$name/manifest.json"; } | sha256sum | sed 's/ .*//')
    if [ ! -d "$directory" ]; then
        echo "-----> Extracting $name from its image"
        rm -rf "$parent"
        mkdir -p "$parent/new"
        # shellcheck disable=SC2086  # one argument for each path
        extract "/diegod/images/$name" "$parent/new" $paths || {
            echo "error: cannot extract $paths from the $name image. Check the setting base-image.$name"
            exit 1
        }
        mv "$parent/new" "$directory"
    fi
    ln -s "$directory" "$DIEGOD_TOOLS/$name"
done
