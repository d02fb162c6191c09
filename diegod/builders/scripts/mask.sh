# mask.sh PATTERNS LAST_LINE: copies its input line by line until LAST_LINE. It replaces each line
# of the file PATTERNS, and the credentials in any URL, with ***.
# The shell does this itself, because awk and sed buffer their input or output on some images.
patterns=$1 last_line=$2
set --
while IFS= read -r pattern; do set -- "$@" "$pattern"; done <"$patterns"

mask_text() {
    rest=$line line=
    while case $rest in *"$1"*) ;; *) false ;; esac; do
        line="$line${rest%%"$1"*}***"
        rest=${rest#*"$1"}
    done
    line=$line$rest
}

# Tools encode a password in a URL in different ways.
mask_url_credentials() {
    rest=$line line=
    while case $rest in *://*@*) ;; *) false ;; esac; do
        line="$line${rest%%://*}://"
        rest=${rest#*://}
        authority=${rest%%[/ ]*}
        case $authority in *@*)
            line="$line***@"
            rest=${rest#"${authority%@*}"@}
            ;;
        esac
    done
    line=$line$rest
}

finished=
while [ -z "$finished" ] && IFS= read -r line; do
    case $line in
    "$last_line") break ;;
    *"$last_line") line=${line%"$last_line"} finished=yes ;;
    esac
    for pattern in "$@"; do mask_text "$pattern"; done
    mask_url_credentials
    printf '%s\n' "$line"
done
