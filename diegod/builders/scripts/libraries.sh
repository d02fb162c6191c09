# Adds what executables need to an image that has only a base system. It follows a builder's script.
# shellcheck disable=SC2154  # the builder prepends the parameters
bundle=/etc/ssl/certs/ca-certificates.crt
mkdir -p "$DIEGOD_IMAGE_ROOT/usr/lib" "$DIEGOD_IMAGE_ROOT${bundle%/*}"
[ ! -f "$bundle" ] || cp -L "$bundle" "$DIEGOD_IMAGE_ROOT$bundle"
# The dynamic linker searches /usr/lib last, so the base system's own libraries take precedence.
find "$executables" ${program:+"$program"} -maxdepth 1 -type f -perm -100 -exec ldd {} + 2>/dev/null |
    awk '$2 == "=>" && $3 ~ /^\// && $1 !~ /^lib(c|m|dl|rt|pthread|resolv|util|gcc_s)\.so/ { print $3 }' |
    sort -u | while IFS= read -r library; do cp -L "$library" "$DIEGOD_IMAGE_ROOT/usr/lib/"; done
