# Compiles a PHP app's extensions, installs its Composer packages, and adds the server's files.
# shellcheck disable=SC2154,SC1091  # the builder prepends the parameters
settings=${PHP_INI_DIR:-/usr/local/etc/php}

# shellcheck disable=SC2086  # one argument for each extension
compile_extensions() {
    step "Compiling the PHP extensions: $bundled"
    missing=''
    for name in $bundled; do php -m | grep -qix "$name" || missing="$missing $name"; done
    case "$missing " in *' gd '*) docker-php-ext-configure gd --with-freetype --with-jpeg --with-webp >"$log" 2>&1 || return ;; esac
    [ -z "$missing" ] || docker-php-ext-install "-j$DIEGOD_JOBS" $missing >"$log" 2>&1 || return
    while read -r name intervals; do
        if [ -z "$name" ] || php -m | grep -qix "$name"; then continue; fi
        # From PHP 8.6 on, the official image has no pecl command.
        release=$(php -r "$pecl_php" "$name" /tmp/pecl.tgz $intervals 2>"$log") || return
        step "Compiling $name $release"
        { tar -C /tmp -xzf /tmp/pecl.tgz && docker-php-ext-install "-j$DIEGOD_JOBS" "/tmp/$name-$release"; } </dev/null >"$log" 2>&1 || return
    done <<END
$pecl
END
    # Older images do not enable it.
    php -m | grep -q OPcache || docker-php-ext-enable opcache >"$log" 2>&1
}

install_extensions() {
    archive=$(keyed_directory php-extensions "$(php -r 'echo PHP_VERSION;')" "$bundled $pecl")/files.tar
    if [ -f "$archive" ]; then
        step "Reusing the PHP extensions of the previous build"
        tar -C / -xpf "$archive"
    else
        log=$(mktemp)
        compile_extensions || {
            status=$?
            tail -n 30 "$log"
            fail "$status" "cannot install the extensions. They must support this version of PHP," \
                "and the base image must be based on the official php image"
        }
        directory=$(php -r 'echo ini_get("extension_dir");')
        save_archive "$archive" -C / "${directory#/}" "${settings#/}/conf.d"
    fi
    tar -C "$DIEGOD_IMAGE_ROOT" -xpf "$archive"
}

install_packages() {
    step "Installing dependencies with Composer"
    export COMPOSER_ALLOW_SUPERUSER=1 COMPOSER_CACHE_DIR="$DIEGOD_CACHE/composer" COMPOSER_HOME=/tmp/composer
    if [ -n "$app_env" ]; then
        export APP_ENV="${APP_ENV:-$app_env}"
        # Symfony requires the file, which is uploaded only if git tracks it.
        [ -e .env ] || : >.env
    fi
    # Empty directories are not in git.
    [ ! -f artisan ] || mkdir -p bootstrap/cache storage/logs storage/app/public \
        storage/framework/cache storage/framework/sessions storage/framework/views
    [ ! -f artisan ] || rm -f bootstrap/cache/*.php public/hot
    # Composer caches a local archive by its path.
    reset_if_changed "$(checksums -name '*.zip' -o -name '*.tar' -o -name '*.tar.gz' -o -name '*.tgz' | digest)" "$COMPOSER_CACHE_DIR"
    composer install --no-dev --no-interaction --no-progress --optimize-autoloader ||
        fail $? "Composer cannot install the dependencies. If composer.json has changed, run: composer update"
    # Heroku runs this script too.
    if php -r 'exit(isset(json_decode(file_get_contents("composer.json"))->scripts->compile) ? 0 : 1);'; then
        composer run-script --no-dev --no-interaction compile || fail $? "the script compile failed"
    elif [ -n "$maps_assets" ] && [ ! -f "$public/assets/manifest.json" ]; then
        step "Compiling the assets"
        php bin/console asset-map:compile ||
            fail $? "asset-map:compile failed. To replace this step, add a script named compile to composer.json"
    fi
    [ ! -f artisan ] || [ -e public/storage ] || ln -sfn ../storage/app/public public/storage
}

composer() {
    php -d memory_limit=-1 "$DIEGOD_TOOLS/composer/usr/bin/composer" "$@"
}

install_server() {
    directory=$DIEGOD_IMAGE_ROOT$server
    mkdir -p "$directory/bin" "$DIEGOD_IMAGE_ROOT$settings/conf.d"
    printf '%s' "$apache_conf" >"$directory/apache.conf"
    printf '%s' "$start_sh" >"$directory/bin/serve-php"
    printf '%s' "$graceful_server_sh" >"$directory/bin/apache2"
    chmod 755 "$directory/bin/serve-php" "$directory/bin/apache2"
    pass_variables "$directory"/bin/*
    for name in heroku-php-apache2 heroku-php-nginx; do
        ln -s serve-php "$directory/bin/$name"
        mkdir -p vendor/bin
        ln -sf "$server/bin/serve-php" "vendor/bin/$name"
    done
    # Apache denies each file that has a link here. The app's code can still read it.
    . /diegod/scripts/hidden.sh
    mkdir "$directory/hidden"
    unchanged_hidden -newer | for_lines cp -sP --parents -t "$directory/hidden"
    [ ! -L /app ] || cp -P /app "$directory/hidden/app"
    # Apache's PHP module does not read .user.ini itself.
    {
        [ -f "$settings/php.ini" ] || cat "$settings/php.ini-production" 2>/dev/null || true
        printf '%s\n' '[PHP]' 'display_errors = Off' 'log_errors = On' 'expose_php = Off' \
            'variables_order = EGPCS' 'short_open_tag = On' 'upload_max_filesize = 32M' 'post_max_size = 32M'
        cat "$public/.user.ini" 2>/dev/null || true
    } >"$DIEGOD_IMAGE_ROOT$settings/conf.d/zz-app.ini"
}

step "Using PHP $(php -r 'echo PHP_VERSION;')"
install_extensions
[ ! -f composer.json ] || install_packages
build_assets
install_server
