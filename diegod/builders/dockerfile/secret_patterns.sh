# secret_patterns.sh MASK SEARCH FILE...: derives patterns from the secrets in the files. MASK gets
# the texts to mask in the log, longest first. SEARCH gets those that must not be in the image.
# The other builders use awk for this, which buildah's image does not guarantee.
shopt -s nocasematch
mask=$1 search=$2
shift 2
in_url='://[^/:@ ]*:([^/ ]+)@'
assigned="(password|passwd|token|secret|auth|key)[\"']?[[:blank:]=:]+[\"']?([^\$\"'[:blank:]=:][^\"'[:blank:]]{5,})"

add_masked() {
    printf '%s %s\n' "${#1}" "$1"
}

# Ordinary files also contain short texts.
add_credential() {
    add_masked "$1"
    if ((${#1} >= 8)); then printf '%s\n' "$1" >>"$search"; fi
}

add_secret() {
    while IFS=$' \t\r' read -r line; do
        [[ $line ]] || continue
        if [[ $line =~ $in_url ]]; then
            add_credential "${BASH_REMATCH[1]}"
        elif [[ $line =~ $assigned ]]; then
            add_credential "${BASH_REMATCH[2]}"
        fi
        # All unencrypted OpenSSH keys of one type have the same first line.
        if [[ $1 != *$'\n'* ]] ||
            [[ $1 == *'PRIVATE KEY'* && $line =~ ^[a-z0-9+/]{40,}=*$ && $line != b3BlbnNzaC1r* ]]; then
            add_credential "$line"
        elif ((${#line} >= 8)); then
            add_masked "$line"
        fi
    done <<<"$1"
}

: >"$search"
for file; do add_secret "$(tr -d '\0' <"$file")"; done | sort -rn | cut -d ' ' -f 2- >"$mask"
