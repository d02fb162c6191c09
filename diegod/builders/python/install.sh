# Installs a Python app's dependencies into /opt/venv, or restores them from the cache.
# shellcheck disable=SC2154  # the builder prepends the parameters
venv=/opt/venv
cache=$DIEGOD_CACHE/python
downloads=$cache/downloads
export PYTHONUNBUFFERED=1 PIP_CACHE_DIR="$downloads/pip" PIP_DISABLE_PIP_VERSION_CHECK=1 \
    PIP_ROOT_USER_ACTION=ignore PIP_NO_INPUT=1 PIP_PROGRESS_BAR=off \
    UV_CACHE_DIR="$downloads/uv" UV_LINK_MODE=copy UV_PYTHON_DOWNLOADS=never UV_NO_PROGRESS=1 \
    POETRY_CACHE_DIR="$downloads/poetry" POETRY_KEYRING_ENABLED=false

# Prints the checksums of the files at or below the paths on standard input.
describe_paths() {
    while IFS= read -r path; do
        case $path in '') continue ;; /*) ;; *) path=./$path ;; esac
        if [ -e "$path" ]; then find -L "$path" -xdev -type f -exec sha256sum {} + 2>/dev/null || true; fi
    done | LC_ALL=C sort
}

# Prints everything that is known to decide what is installed. Credentials do not, and can change.
describe_inputs() {
    echo "$DIEGOD_BASE_ID $python_id $plan_key $server"
    settings=$(env | grep -E '^(PIP|PIPENV|UV|POETRY)_' | grep -Ev '^[^=]*(PASSWORD|USERNAME|TOKEN)' |
        sed 's|://[^/ ]*@|://|g' | LC_ALL=C sort)
    printf '%s\n' "$settings"
    compiler_variables
    {
        printf '%s\n' "$inputs" "$archives"
        printf '%s\n' "$settings" | sed -En 's/^[A-Z_]*(CONSTRAINT|OVERRIDE|REQUIREMENT|CONFIG_FILE)=//p' | tr ' ' '\n'
    } | describe_paths
}

# Prints the name of the cache's archive for the inputs, and for the copies of the last installation.
archive_name() {
    echo "$cache/$({ echo "$inputs_key"; [ ! -f "$cache/copied" ] || describe_paths <"$cache/copied"; } | digest).tar"
}

# Runs pip for the environment $1, which does not need a pip of its own.
pip_into() {
    target=$1
    shift
    "$pip_python" -m pip --python "$target/bin/python" install "$@"
}

find_pip() {
    pip_python=$python
    if "$python" -c 'import pip, sys; sys.exit(int(pip.__version__.split(".")[0]) < 23)' 2>/dev/null; then
        return
    fi
    "$python" -m venv /tmp/diegod-pip >/dev/null ||
        fail $? "the base image has neither pip 23 or newer nor ensurepip. Use an official python image"
    pip_python=/tmp/diegod-pip/bin/python
    "$pip_python" -m pip install --quiet 'pip>=23' || fail $? "cannot upgrade the base image's pip"
}

# Installs uv, Poetry or Pipenv into the cache, so that it does not become part of the image.
find_tool() {
    if tool_path=$(command -v "$tool"); then return; fi
    tools=$cache/tools/$(echo "$DIEGOD_BASE_ID $python_id $tool_requirement" | digest)
    tool_path=$tools/bin/$tool
    if [ -f "$tools/complete" ] && [ -n "$(find "$tools/complete" -mtime -30)" ]; then return; fi
    echo "-----> Installing $tool"
    rm -rf "$cache/tools"
    "$python" -m venv --without-pip "$tools"
    pip_into "$tools" --quiet --no-compile "$tool_requirement" ||
        fail $? "pip cannot install $tool. If the cell cannot reach PyPI, set PIP_INDEX_URL"
    : >"$tools/complete"
}

install_with_pip() {
    file=requirements.txt
    if [ "$origin" != requirements.txt ]; then
        [ -n "$requirements" ] || return 0
        file=/tmp/diegod-requirements.txt
        printf '%s\n' "$requirements" >"$file"
    fi
    # Cloud Foundry installs from vendor/.
    if ls vendor/*.whl >/dev/null 2>&1 || ls vendor/*.tar.gz >/dev/null 2>&1; then set -- --find-links vendor; fi
    pip_into "$venv" "$@" --no-compile --src "$venv/src" -r "$file" || installation_failed $?
}

install_with_uv() {
    find_tool
    export UV_PROJECT_ENVIRONMENT="$venv" UV_PYTHON="$venv/bin/python"
    case $origin:${UV_FROZEN:-0} in uv.lock:0 | uv.lock:false) set -- --locked ;; esac
    # shellcheck disable=SC2086  # one argument for each option
    "$tool_path" sync "$@" --no-default-groups $extras || installation_failed $?
}

install_with_poetry() {
    find_tool
    set -- --no-root
    if [ -n "$installs_project" ]; then set --; fi
    # shellcheck disable=SC2086  # one argument for each option
    VIRTUAL_ENV=$venv PATH=$venv/bin:$PATH "$tool_path" install --only main $extras --no-interaction \
        --no-ansi "$@" || installation_failed $?
}

install_with_pipenv() {
    find_tool
    set -- --skip-lock
    if [ "$origin" = Pipfile.lock ]; then set -- --deploy; fi
    VIRTUAL_ENV=$venv PATH=$venv/bin:$PATH PIPENV_CACHE_DIR=$downloads/pipenv PIPENV_NOSPIN=1 PIPENV_VERBOSITY=-1 \
        "$tool_path" install "$@" || installation_failed $?
}

installation_failed() {
    case $origin in
    *.lock) echo "note: if $origin does not match the declared dependencies or the package index, run: $tool lock" ;;
    esac
    [ "$origin" != uv.lock ] || echo "note: to install uv.lock as it is, pass --build-env UV_FROZEN=1."
    command -v cc >/dev/null ||
        echo "note: if a package needs a compiler, add build-essential to Aptfile or build.packages: the base image has none."
    fail "$1" "$tool cannot install the dependencies in $origin"
}

# The hashes in bytecode files stay valid when a layer changes the files' times.
compile() {
    # A package can contain files that are not valid Python, such as templates.
    "$python" -m compileall -qq --invalidation-mode "$@" || [ $? = 1 ]
}

# The official images have no bytecode for the standard library, and the app's user cannot write
# any. Each process would compile what it imports, so the image gets the bytecode of common modules.
save_standard_bytecode() {
    library=$("$python" -I -c 'import argparse, asyncio, compileall, concurrent.futures.thread, decimal
import http.server, logging.config, multiprocessing, os, secrets, uuid
print(os.path.dirname(os.path.realpath(os.__file__)))')
    (
        cd /
        echo "${library#/}"
        find "${library#/}" -name '*-packages' -prune -o -name '*.pyc' -newer "$started" -print
    ) | tar -C / --no-recursion -cf "$cache/bytecode.tar" -T -
}

install() {
    echo "-----> Installing dependencies${origin:+ from $origin}"
    app_directory=$PWD
    cd "$project_directory" || exit
    "$python" -m venv --without-pip "$venv" || fail $? "the base image's Python has no venv module"
    # The tools cache the wheel of a local source archive by its name, whatever the compiler's flags.
    reset_if_changed "$({ echo "$archives" | describe_paths; compiler_variables; } | digest)" "$downloads"
    find_pip
    "install_with_$tool"
    # A build that reuses the installation would lack the lock file that the tool has generated.
    [ "$tool:$origin" != poetry:pyproject.toml ] || rm -f poetry.lock
    [ "$tool" != uv ] || [ -e /diegod/source/uv.lock ] || rm -f "$DIEGOD_TOP/uv.lock"
    cd "$app_directory" || exit
    if [ -n "$server" ] && [ ! -x "$venv/bin/$server" ]; then
        echo "-----> Installing $server"
        pip_into "$venv" --no-compile "$server" ||
            fail $? "pip cannot install $server. Add it to the app's dependencies"
    fi
    compile unchecked-hash -j 2 "$venv/lib"
    # A download cache records its URLs, which can contain a token.
    if [ -s "${DIEGOD_SECRET_PATTERNS:-}" ] && grep -rqsF -f "$DIEGOD_SECRET_PATTERNS" "$downloads"; then
        rm -rf "$downloads"
    fi
    rm -f "$cache"/*.tar
    "$python" -I -c "$copied_packages_py" "$venv" >"$cache/copied"
    archive=$(archive_name)
    save_standard_bytecode
    tar -C /opt -cf "$cache/incomplete" venv
    mv "$cache/incomplete" "$archive"
}

started=$(mktemp)
python=$(command -v python3 || command -v python) ||
    fail 1 "the base image has no python3. Use an official python image"
python_id=$("$python" -VV)
echo "-----> Using ${python_id%% (*}"
case $python_id in
"Python $version"[.\ ]*) ;;
*) [ -z "$version_origin" ] || echo "warning: $version_origin selects Python $version, but the base image has another version" ;;
esac

run_hook bin/pre_compile
mkdir -p "$cache" /opt "$DIEGOD_IMAGE_ROOT/opt"
[ ! -e "$venv" ] || fail 1 "the base image already has $venv, which the build creates. Use another image"
inputs_key=$(cd "$project_directory" && describe_inputs | digest)
archive=$(archive_name)
if [ -n "$plan_key" ] && [ -f "$archive" ]; then
    echo "-----> Reusing dependencies${origin:+: $origin is unchanged}"
    ln -s "$DIEGOD_IMAGE_ROOT$venv" "$venv"
else
    install
fi
tar -C "$DIEGOD_IMAGE_ROOT/opt" -xpf "$archive" &
extraction=$!
for root in / "$DIEGOD_IMAGE_ROOT"; do tar -C "$root" -xpf "$cache/bytecode.tar"; done
compile checked-hash -f -x '/(node_modules|\.[^/]+)/' /app
wait "$extraction" || {
    rm -f "$archive"
    fail 1 "cannot restore the dependencies from the cache. Check the cell's disk space, and push again"
}

# A dependency with one of these names takes precedence.
for name in uv poetry pipenv pdm; do
    file=$DIEGOD_IMAGE_ROOT$venv/bin/$name
    [ -e "$file" ] || { printf '%s' "$run_sh" >"$file" && chmod 755 "$file" && pass_variables "$file"; }
done

# What the hook or the command installs must reach the image.
if [ ! -L "$venv" ] && { [ -f bin/post_compile ] || [ -n "${DIEGOD_BUILD_COMMAND:-}" ]; }; then
    rm -rf "$venv"
    ln -s "$DIEGOD_IMAGE_ROOT$venv" "$venv"
fi
# The environment has no pip, so the image's pip installs into it.
export VIRTUAL_ENV="$venv" PATH="$venv/bin:$PATH" PIP_PYTHON="$venv/bin/python"
if [ -n "$collects_static" ] && [ "${DISABLE_COLLECTSTATIC:-0}" = 0 ]; then
    # shellcheck disable=SC2016  # the inner shell expands it
    build_assets sh -c 'echo "-----> Running python $0 collectstatic"; cd "$1" && python "${0#"$1/"}" collectstatic --noinput' \
        "$collects_static" "$static_directory" ||
        fail $? "the assets cannot be built. If collectstatic failed, skip it with --build-env DISABLE_COLLECTSTATIC=1"
    if [ -n "$compresses" ] && ! grep -qsw compress bin/post_compile; then
        step "Running python $collects_static compress"
        # The setting can be in a file that the app does not use, so the build continues.
        (cd "$static_directory" && python "${collects_static#"$static_directory/"}" compress --force) ||
            echo "warning: compress failed. With COMPRESS_OFFLINE, pages that have a compress tag fail too. To run it with other options, add it to bin/post_compile"
    fi
else
    build_assets
fi
run_hook bin/post_compile
