# Compiles the binary targets `names` of a Cargo project to target/release. `root` is the path
# to the directory with Cargo.lock, which is "." unless the app is a member of a workspace.
# shellcheck disable=SC2154  # the builder prepends the parameters
if [ -n "$toolchain" ]; then
    RUSTUP_HOME=$(keyed_directory rustup "$toolchain")
    export RUSTUP_HOME
    step "Installing Rust $toolchain"
    # Without a toolchain file, rustup needs the name. With one, it also installs the listed targets.
    # Before version 1.28, `rustup show` does that.
    set -- "$toolchain"
    for file in rust-toolchain rust-toolchain.toml; do
        if [ -f "$file" ] || [ -f "$root/$file" ]; then set --; fi
    done
    rustup toolchain install --no-self-update --profile minimal "$@" || rustup show ||
        fail $? "rustup cannot install $toolchain"
    [ $# = 0 ] || export RUSTUP_TOOLCHAIN="$toolchain"
elif [ -n "${RUST_VERSION:-}" ]; then
    # rustup would download the image's toolchain again under the name in rust-toolchain.toml.
    export RUSTUP_TOOLCHAIN="$RUST_VERSION"
fi
# Cargo never compiles a vendored crate again, unless its version changes.
CARGO_TARGET_DIR=$(keyed_directory rust-target "$(rustc -V)" "$(cd "$root" && checksums -name .cargo-checksum.json)")
export CARGO_TARGET_DIR CARGO_HOME="$DIEGOD_CACHE/cargo" CARGO_BUILD_JOBS="${CARGO_BUILD_JOBS:-$DIEGOD_JOBS}" \
    CARGO_PROFILE_RELEASE_STRIP="${CARGO_PROFILE_RELEASE_STRIP:-debuginfo}" SQLX_OFFLINE="${SQLX_OFFLINE:-true}"

# A directory in vendor/ can also be a path dependency or a patch, which has no checksums.
touch_crates() (
    cd "$DIEGOD_TOP" || exit
    touch_sources -o -type d -path '*/vendor/*' -exec test -f {}/.cargo-checksum.json \;
)

compile() {
    # Without Cargo.lock, the versions of the last build are retained.
    lock=$CARGO_TARGET_DIR/Cargo.lock
    if [ -z "$is_locked" ] && [ -f "$lock" ]; then cp "$lock" "$root"; fi
    step "Compiling with $(rustc -V | cut -d' ' -f1,2)"
    messages=$(mktemp)
    if [ "$root" != . ] || grep -qs '^default-members' Cargo.toml; then set --; else set -- --workspace; fi
    cargo build --release --bins "$@" ${is_locked:+--locked} --message-format=json-render-diagnostics >"$messages" ||
        fail $? "cargo cannot build the app"
    cp "$root/Cargo.lock" "$lock"
    mkdir -p target/release
    sed -n 's/.*"executable":"\([^"]*\)".*/\1/p' "$messages" | while IFS= read -r file; do
        cp "$file" target/release/
    done
    for name in $names; do
        [ -f "target/release/$name" ] || fail 1 "cargo did not build $name"
    done
}

# Runs find's action on the results in the cache, and not on Cargo's intermediate files.
for_results() {
    (cd "$CARGO_TARGET_DIR" && find . -mindepth 2 \( -path '*/release/deps' -o -path '*/release/build' -o \
        -name incremental -o -name .fingerprint -o -name debug \) -prune -o -type f -exec "$@" {} +)
}

rm -rf target
touch_crates
if [ -n "$program" ]; then
    # If the command runs Cargo, it finds the output in the usual place, and no earlier result.
    for_results rm -f
    ln -s "$CARGO_TARGET_DIR" target
fi
build_assets
rm -rf target
if [ -n "$program" ]; then
    mkdir target
    for_results cp --parents -t "$PWD/target"
fi
if ! is_compiled; then compile; fi
if grep -qs vendor "$root/.cargo/config.toml"; then rm -rf "$root/vendor"; fi
