# shellcheck shell=sh disable=SC2154
# Builds a Node.js server in the working directory. It follows dependencies.sh.

prune_dev_dependencies() {
  echo "-----> Removing dev dependencies"
  case $flavor in
    npm) npm prune --omit=dev --ignore-scripts --prefer-offline ;;
    pnpm) CI=true pnpm install --prod --frozen-lockfile --ignore-scripts --prefer-offline ;;
    yarn) yarn install --non-interactive --production=true --frozen-lockfile --ignore-scripts --prefer-offline ;;
    berry)
      if ! yarn workspaces focus --help 2>/dev/null | grep -q -e --production; then
        echo "Dev dependencies remain, because this version of Yarn needs the workspace-tools plugin to remove them"
        return
      fi
      # Yarn would run the project's install scripts again, without their dev dependencies.
      cp -p package.json "$scratch/package.json"
      npm pkg delete scripts.preinstall scripts.install scripts.postinstall
      yarn workspaces focus --all --production
      cp -p "$scratch/package.json" package.json ;;
  esac
}

# The archive appears by a rename, so an interrupted build leaves none.
save_dependencies() {
  rm -f "$cache"/modules-*
  {
    find . -name node_modules -prune -print
    for file in package-lock.json pnpm-lock.yaml yarn.lock .yarn/install-state.gz; do
      [ ! -f "$file" ] || echo "./$file"
    done
    echo ./package.json
  } | tar -cf "$cache/modules-new" -T -
  mv "$cache/modules-new" "$cache/modules-$key.tar"
}

# Adds wrappers that replace themselves with a script's process, so that it receives signals.
install_wrappers() {
  directory=$DIEGOD_IMAGE_ROOT$tools
  mkdir -p "$directory/bin"
  [ -z "$spec" ] || cp -a "$manager_directory" "$directory/manager"
  printf '%s' "$run_script_js" >"$directory/run_script.cjs"
  for name in npm npx "$manager"; do
    cat >"$directory/bin/$name" <<'END'
#!/bin/sh
command=$(NODE_OPTIONS= node "${0%/*}/../run_script.cjs" "${0##*/}" "$@") || exit
eval "$command"
END
  done
  chmod -R a+rX "$directory"
  chmod 755 "$directory"/bin/*
}

case ${NODE_ENV:-production}:${NPM_CONFIG_PRODUCTION:-}:${YARN_PRODUCTION:-} in
  *:false*) retain_dev=1 ;;
  production:*) ;;
  *) retain_dev=1 ;;
esac
find . -name node_modules -prune -exec rm -rf {} +
prepare_node "$retain_dev"
scope=all
if [ -z "$build_script$hooks$retain_dev" ] && [ -n "$reusable" ] && [ "$flavor" != berry ]; then
  scope=production
fi
if [ -n "$reusable" ] && [ -f "$cache/modules-$key.tar" ]; then
  # If no script needs the dependencies, they go directly into the image.
  if [ "$scope" = production ]; then target=$DIEGOD_IMAGE_ROOT$PWD; else target=.; fi
  mkdir -p "$target"
  tar -C "$target" -xf "$cache/modules-$key.tar"
  run_install_hooks
else
  install_dependencies "$scope"
  [ -z "$reusable" ] || save_dependencies
fi
if [ -d "$cache/next" ]; then mkdir -p .next; rm -rf .next/cache; mv "$cache/next" .next/cache; fi
run_build_script
if [ -d .next/cache ]; then
  rm -rf "$cache/next-new"
  mv .next/cache "$cache/next-new"
  mv "$cache/next-new" "$cache/next"
fi
if [ "$scope" = all ] && [ -z "$retain_dev" ]; then prune_dev_dependencies; fi
rm -rf node_modules/.cache
# Registry credentials must not reach the image. A read-only file is a mounted secret, which is not copied.
find . -name node_modules -prune -o -type f \( -name .npmrc -o -name .yarnrc -o -name .yarnrc.yml \) \
  -exec test -w {} \; -exec sed -i -E '/_auth|_password|npmAuth|[$][{]|:\/\/[^/]*@/d' {} +
install_wrappers
