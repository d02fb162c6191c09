# shellcheck shell=sh disable=SC2154,SC2034
# Functions that install a Node.js project's dependencies and run its build script.
cache=$DIEGOD_CACHE/node
scratch=$(mktemp -d)
mkdir -p "$cache"
# The dependencies are installed in `project_root`, which is a workspace's root or the app's directory.
app=$PWD
member=${app#"$(cd "$project_root" && pwd)"}

configure_registry() {
  registry=${NPM_CONFIG_REGISTRY:-${npm_config_registry:-}}
  if [ -n "$registry" ]; then
    export pnpm_config_registry="$registry" YARN_NPM_REGISTRY_SERVER="${YARN_NPM_REGISTRY_SERVER:-$registry}"
  fi
  # Recent versions of pnpm expand variables only in the user's .npmrc.
  user_npmrc=${NPM_CONFIG_USERCONFIG:-${HOME:-/root}/.npmrc}
  for file in "$user_npmrc" .npmrc ${member:+"$app/.npmrc"}; do
    if [ -f "$file" ]; then cat "$file"; echo; fi
  done >"$scratch/npmrc"
  if [ -n "${NPM_TOKEN:-}" ] && ! grep -qs NPM_TOKEN .npmrc .yarnrc.yml; then
    address=${registry:-$(npm config get registry)}
    address=${address#*:}
    echo "${address%/}/:_authToken=$NPM_TOKEN" >>"$scratch/npmrc"
    # Otherwise, Yarn sends the token only for scoped packages.
    [ "$flavor" != yarn ] || echo "always-auth=true" >>"$scratch/npmrc"
    export YARN_NPM_AUTH_TOKEN="$NPM_TOKEN" YARN_NPM_ALWAYS_AUTH=true
  fi
  export NPM_CONFIG_USERCONFIG="$scratch/npmrc" pnpm_config_userconfig="$scratch/npmrc"
}

# Sets `flavor` (npm, pnpm, yarn, berry or bun), and `spec`, the packages to install for it.
choose_manager() {
  flavor=$manager version=$manager_version
  case $manager:$version in
    pnpm:)
      case $(grep -s -m1 '^lockfileVersion' pnpm-lock.yaml | tr -dc '0-9.') in
        5.*) version=7 ;;
        6.*) version=8 ;;
        *) if grep -qs '^allowBuilds' pnpm-workspace.yaml || [ "$(grep -cs '^lockfileVersion' pnpm-lock.yaml)" = 2 ]
           then version=11; else version=10; fi ;;
      esac ;;
    yarn:)
      case $(sed -n '/^__metadata:/{n;p;}' yarn.lock | tr -dc 0-9) in
        '') version=1 ;;
        [1-6]) version=3 ;;
        [78]) version='~4.13' ;;
        9) version='~4.14' ;;
        *) version=4 ;;
      esac ;;
    bun:) version=1 ;;
  esac
  spec=${version:+$manager@$version}
  case $manager:${version#[~^]} in
    yarn:[2-9]*) flavor=berry spec=@yarnpkg/cli-dist@$version ;;
  esac
}

install_manager() {
  [ -n "$spec$bun_spec$other_specs" ] || return 0
  manager_directory=$cache/manager-$(echo "$spec$bun_spec$other_specs $(node -v)" | cksum | tr -dc 0-9)
  if [ ! -d "$manager_directory" ]; then
    echo "-----> Installing${spec:+ $spec}${bun_spec:+ $bun_spec}${other_specs:+ $other_specs}"
    rm -rf "$cache"/manager-*
    # shellcheck disable=SC2086  # one argument for each package
    npm install --global --prefix "$cache/manager-new" --loglevel error ${spec:+"$spec"} ${bun_spec:+"$bun_spec"} $other_specs
    # Bun's install script has moved the executable for this processor out of these packages.
    rm -rf "$cache/manager-new/lib/node_modules/bun/node_modules/@oven"
    mv "$cache/manager-new" "$manager_directory"
  fi
  PATH=$manager_directory/bin:$PATH
}

# Sets `key`, which changes with everything that an installation depends on, `reusable`, and `hooks`,
# the install scripts that follow a reusable installation.
prepare_node() {
  export NODE_ENV="${NODE_ENV:-production}"
  # The script can change the settings and the dependencies, so it runs before they are read.
  run_heroku_script heroku-prebuild
  choose_manager
  description=$(node -e "$inspect_js" -- "$spec" "$1" "$DIEGOD_BASE_ID" "$members")
  eval "$description"
  # The package managers cache a local archive by its name, or by its checksum in the lock file.
  reset_if_changed "$archives" "$cache/npm" "$cache/pnpm" "$cache/yarn" "$cache/berry" "$cache/bun"
  configure_registry
  export npm_config_cache="$cache/npm" npm_config_logs_max=0 npm_config_update_notifier=false \
    npm_config_fund=false npm_config_audit=false HUSKY=0 NEXT_TELEMETRY_DISABLED=1
  install_manager
  case $flavor in
    pnpm)
      export npm_config_store_dir="$cache/pnpm" pnpm_config_store_dir="$cache/pnpm" \
        npm_config_side_effects_cache=false pnpm_config_side_effects_cache=false \
        pnpm_config_verify_deps_before_run=false pnpm_config_update_notifier=false ;;
    yarn)
      export YARN_CACHE_FOLDER="$cache/yarn" SKIP_YARN_COREPACK_CHECK=1
      if [ -n "$registry" ]; then
        export YARN_REGISTRY="$registry"
        # Yarn 1 downloads from the addresses in the lock file, regardless of its configuration.
        [ -z "$lock_file" ] || sed -i -E "s#https://registry\.(yarnpkg\.com|npmjs\.org)/#${registry%/}/#" yarn.lock
      fi ;;
    berry) export YARN_GLOBAL_FOLDER="$cache/berry" YARN_NODE_LINKER=node-modules YARN_ENABLE_TELEMETRY=0 ;;
    bun) export BUN_INSTALL_CACHE_DIR="$cache/bun" DO_NOT_TRACK=1 ;;
  esac
}

# npm runs it, because other package managers require installed dependencies.
run_heroku_script() {
  case " $heroku_scripts " in *" $1 "*) ;; *) return 0 ;; esac
  echo "-----> Running the script $1"
  npm run --force --loglevel error "$1"
}

# Runs a command of npm or pnpm for the app and the members that it needs, and not for other apps.
for_members() {
  if [ -n "$members" ]; then
    if [ "$flavor" = npm ]; then set -- "$@" --include-workspace-root; else set -- "$@" --filter=.; fi
    while IFS= read -r path; do
      if [ "$flavor" = npm ]; then set -- "$@" "--workspace=./$path"; else set -- "$@" "--filter=./$path"; fi
    done <<END
$members
END
  fi
  "$@"
}

# Installs all dependencies, or with the argument `production`, all except the dev dependencies.
install_dependencies() {
  echo "-----> Installing dependencies with $manager"
  if [ "$1" = production ]; then only=true npm_flag=--omit=dev; else only=false npm_flag=--include=dev; fi
  case $flavor in
    npm)
      if [ -n "$lock_file" ]; then verb=ci; else verb=install; fi
      for_members npm "$verb" --prefer-offline "$npm_flag" ;;
    pnpm)
      if [ -n "$lock_file" ]; then frozen=--frozen-lockfile; else frozen=--no-frozen-lockfile; fi
      if $only; then for_members env CI=true pnpm install "$frozen" --prod
      else for_members env CI=true NODE_ENV=development pnpm install "$frozen"; fi ;;
    yarn) yarn install --non-interactive --prefer-offline --production="$only" ${lock_file:+--frozen-lockfile} ;;
    berry) if [ -n "$lock_file" ]; then yarn install --immutable; else yarn install --no-immutable; fi ;;
    bun) if $only; then set -- --omit=dev; else set --; fi
      if [ -n "$lock_file" ] && ! bun pm hash >/dev/null 2>&1; then
        echo "warning: Bun cannot read $lock_file, and ignores it. To repair it, run: bun install"
        lock_file=''
      fi
      # With hard links, a script that changes a package would change the cache too.
      NODE_ENV=development bun install --backend=copyfile "$@" ${lock_file:+--frozen-lockfile} ;;
  esac
}

# Changes package.json, so that the package manager does not run these scripts.
remove_scripts() {
  cp -p package.json "$scratch/package.json"
  node -e 'const fields = require("./package.json");
    for (const name of process.argv.slice(1)) delete (fields.scripts || {})[name];
    require("fs").writeFileSync("package.json", JSON.stringify(fields, null, 2) + "\n")' "$@"
}

# The archive appears by a rename, so an interrupted build leaves none.
save_dependencies() {
  {
    # Yarn 2 and later rewrite each package.json.
    find . -name node_modules -prune -print -o -name package.json -print
    for file in package-lock.json pnpm-lock.yaml yarn.lock bun.lock .yarn/install-state.gz; do
      [ ! -f "$file" ] || echo "./$file"
    done
  } | tar -cf "$cache/modules-new" -T -
  mv "$cache/modules-new" "$cache/modules-$key.tar"
}

# provide_dependencies SCOPE DIRECTORY: installs them, or extracts the last installation there.
provide_dependencies() {
  if [ -n "$reusable" ] && [ -f "$cache/modules-$key.tar" ]; then
    echo "-----> Reusing the dependencies of the previous build"
    mkdir -p "$2"
    tar -C "$2" -xf "$cache/modules-$key.tar"
    return
  fi
  rm -f "$cache"/modules-*
  # shellcheck disable=SC2086  # one argument for each script
  [ -z "$hooks" ] || remove_scripts $hooks
  : >"$scratch/before"
  install_dependencies "$1"
  [ -z "$hooks" ] || cp -p "$scratch/package.json" package.json
  # The archive would lack what a dependency's script has written to the project.
  if find . \( -name node_modules -o -name .yarn \) -prune -o ! -type d -newer "$scratch/before" -print |
    grep -qEv '/(package(-lock)?\.json|npm-shrinkwrap\.json|pnpm-(lock|workspace)\.yaml|yarn\.lock|\.yarnrc\.yml|bun\.lock)$'
  then reusable=''; fi
  [ -z "$reusable" ] || save_dependencies
}

# A script or a command may install dependencies itself, and then needs the dev dependencies.
include_dev_dependencies() {
  export npm_config_include=dev
  [ "$flavor" = berry ] || export YARN_PRODUCTION=false
  [ "$flavor" != pnpm ] || export npm_config_production=false
}

run_install_hooks() (
  include_dev_dependencies
  for hook in $hooks; do
    [ "$flavor:$hook" = berry:prepare ] || "$manager" run "$hook" || exit
  done
)

# Builds the members that the app needs, and the app. The working directory is the project's root.
run_build_script() (
  while IFS= read -r path && [ -n "$path" ]; do
    echo "-----> Running $manager run build in $path"
    (cd "./$path" && "$manager" run build </dev/null) || exit
  done <<END
$built_members
END
  modules=$PWD/node_modules
  cd "$1" || exit
  if [ -n "${DIEGOD_BUILD_COMMAND:-}" ]; then
    include_dev_dependencies
    PATH=$PWD/node_modules/.bin:$modules/.bin:$PATH
    run_build_command
  elif [ -n "$build_script" ]; then
    echo "-----> Running $manager run $build_script"
    "$manager" run "$build_script"
  fi
)
