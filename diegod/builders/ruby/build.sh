# Installs a Ruby app's gems into `bundle`, and compiles the assets of a Rails app.
# shellcheck disable=SC2154  # the builder prepends the parameters
export BUNDLE_PATH="$bundle" BUNDLE_WITHOUT="${BUNDLE_WITHOUT:-development:test}" BUNDLE_SILENCE_ROOT_WARNING=1 \
    BUNDLE_JOBS="$DIEGOD_JOBS" RACK_ENV="${RACK_ENV:-production}" RAILS_ENV="${RAILS_ENV:-production}"

install_gems() {
    # Bundler does not install a version again, even if its file or its build options have changed.
    options=$(env | grep -E '^BUNDLE_(BUILD__|FORCE_RUBY_PLATFORM|WITH=|ONLY=)' | LC_ALL=C sort; compiler_variables)
    archive=$(keyed_directory gems "$(ruby -v)" "$BUNDLE_WITHOUT" "$options" "$(checksums -name '*.gem')")/bundle.tar
    mkdir -p "$bundle"
    [ ! -f "$archive" ] || tar -C "$bundle" -xpf "$archive"
    # The lock file of a Mac or of Windows may list no platform that this image can use.
    if [ -f "$gemfile.lock" ] && ! sed -n '/^PLATFORMS/,/^$/p' "$gemfile.lock" | grep -qE "^  (ruby|$(uname -m)-linux)"; then
        step "Adding this platform to $gemfile.lock"
        bundle lock --add-platform "$(uname -m)-linux" || fail $? "run: bundle lock --add-platform $(uname -m)-linux"
    fi
    [ -z "$is_locked" ] || export BUNDLE_FROZEN=true
    # A removed gem passes the check, but must not remain in the image.
    gemspecs=$(checksums -name '*.gemspec')
    inputs=$({
        checksums -name 'Gemfile*' -o -name gems.rb -o -name gems.locked
        echo "$gemspecs"
    } | digest)
    # For a gem in the source, only an installation creates the commands and makes them executable.
    if [ -n "$gemspecs" ]; then set -- install --local --no-cache; else set -- check; fi
    if [ "$inputs" = "$(cat "$bundle/inputs" 2>/dev/null)" ] && bundle "$@" >/dev/null 2>&1; then
        step "Reusing the gems of the previous build"
        return
    fi
    step "Installing gems from $gemfile"
    bundle install --no-cache || fail $? "Bundler cannot install the gems. If $gemfile has changed, run: bundle install"
    bundle clean
    rm -rf "$bundle"/ruby/*/cache
    ln -sfn "$(cd "$bundle" && echo ruby/*)" "$bundle/current"
    echo "$inputs" >"$bundle/inputs"
    save_archive "$archive" -C "$bundle" .
}

# Pages of the previous release still request its assets, so the last versions are retained.
precompile_assets() {
    archive=$DIEGOD_CACHE/rails-assets.tar
    touch_sources
    [ ! -f "$archive" ] || tar -xf "$archive" --skip-old-files
    # Rails loads the app, which requires these settings but does not use them.
    [ -n "${RAILS_MASTER_KEY:-}" ] || export SECRET_KEY_BASE="${SECRET_KEY_BASE:-placeholder}"
    [ -z "$database" ] || export DATABASE_URL="${DATABASE_URL:-$database://127.0.0.1/placeholder}"
    export SKIP_YARN_INSTALL=1
    if [ -n "${runs_build_script:-}" ]; then export SKIP_JS_BUILD=1; fi
    step "Compiling the assets"
    build_assets bundle exec rake assets:precompile assets:clean || fail $? "rake assets:precompile failed"
    mkdir -p public/assets tmp/cache/assets
    save_archive "$archive" public/assets tmp/cache/assets
    rm -rf tmp/cache
}

step "Using $(ruby -v | cut -d' ' -f1,2)"
rm -rf vendor/bundle
[ -z "$gemfile" ] || install_gems
if [ -n "$has_assets" ]; then precompile_assets; else build_assets; fi
[ -z "$is_rails" ] || mkdir -p log tmp/pids
if [ -n "$gemfile" ]; then
    mkdir -p "$DIEGOD_IMAGE_ROOT$bundle"
    chmod -R a+rX "$bundle"
    cp -a "$bundle/." "$DIEGOD_IMAGE_ROOT$bundle"
fi
