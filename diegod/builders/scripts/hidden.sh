# Functions for the uploaded files that no site serves: those that .dockerignore lists, env files,
# private keys and dumps. A build gets them.
hidden_list=/diegod/source/.diegod-hidden
# shellcheck disable=SC2034  # build.sh removes these from the image
build_only_list=/diegod/source/.diegod-build-only

# unchanged_hidden TEST [LIST]: prints the absolute paths of those that the build has not written or
# removed. TEST is -newer or -cnewer.
unchanged_hidden() {
    [ -f "${2:-$hidden_list}" ] || return 0
    # shellcheck disable=SC2016  # the inner shell expands these
    sed "s|^\.|$DIEGOD_TOP|" "${2:-$hidden_list}" |
        for_lines sh -c 'find "$@" -prune ! -type d ! "$0" "$DIEGOD_STARTED" -print 2>/dev/null; true' "$1"
}

# Runs a command with the lines of standard input as further arguments.
for_lines() {
    tr '\n' '\0' | xargs -0r "$@"
}

# Prints the files on standard input that have the content of a hidden file, and of no other upload.
# A hidden directory with the same layout and an index.html is an earlier output of the same build.
copies_of_hidden() {
    uploaded=$(mktemp)
    (cd /diegod/source && find . -type f -exec cksum {} +) >"$uploaded"
    for_lines cksum | LC_ALL=C awk '
        FILENAME == ARGV[1] { hidden[$0]; next }
        { content = $1 " " $2; is_empty = $2 == 0; sub(/^[0-9]+ [0-9]+ /, "") }
        FILENAME == ARGV[2] && ($0 in hidden) { origins[content, ++count[content]] = $0; next }
        FILENAME == ARGV[2] { visible[content]; next }
        (content in count) && !(content in visible) && !is_empty {
            for (number = 1; number <= count[content]; number++) {
                origin = origins[content, number]
                top = substr(origin, 1, length(origin) - length($0) + 1)
                if (origin == top substr($0, 2) && (top "/index.html") in hidden) next
            }
            print
        }' "$hidden_list" "$uploaded" -
}
