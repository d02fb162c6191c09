# shellcheck shell=sh disable=SC2154
# Builds a Node.js project in the working directory. It follows dependencies.sh.
# `use` is "server", or for an app in another language, "assets" or "processes". The arguments are a
# command of that app which needs the dev dependencies.

# Runs a command that installs only the production dependencies, and removes all others from the
# present node_modules. A new installation would lack what the install scripts have changed.
retain_only() {
  find . -name node_modules -prune -print >"$scratch/roots"
  while IFS= read -r root; do
    mkdir -p "$scratch/all/${root%/*}"
    mv "$root" "$scratch/all/$root"
  done <"$scratch/roots"
  "$@"
  while IFS= read -r root; do
    all=$scratch/all/$root
    for path in "$all"/[!@]* "$all"/@*/* "$all"/.bun/*; do
      [ -e "$root/${path#"$all"/}" ] || [ -L "$root/${path#"$all"/}" ] || rm -rf "$path"
    done
    rm -rf "$root"
    mv "$all" "$root"
    [ ! -d "$root/.bin" ] || find "$root/.bin" -xtype l -delete
  done <"$scratch/roots"
}

remove_modules() {
  find . -path ./vendor -prune -o -name node_modules -prune -exec rm -rf {} +
}

prune_dev_dependencies() {
  echo "-----> Removing dev dependencies"
  case $flavor in
    npm) for_members npm prune --omit=dev --ignore-scripts --prefer-offline ;;
    pnpm) for_members env CI=true pnpm install --prod --config.modules-cache-max-age=0 --frozen-lockfile --ignore-scripts --prefer-offline ;;
    bun) retain_only bun install --omit=dev --ignore-scripts ;;
    yarn) retain_only yarn install --non-interactive --production=true --frozen-lockfile --ignore-scripts --prefer-offline ;;
    berry)
      if ! yarn workspaces focus --help 2>/dev/null | grep -q -e --production; then
        echo "Dev dependencies remain, because this version of Yarn needs the workspace-tools plugin to remove them"
        return
      fi
      # Yarn would run the project's install scripts again, without their dev dependencies.
      remove_scripts preinstall install postinstall
      yarn workspaces focus --all --production
      cp -p "$scratch/package.json" package.json ;;
  esac
}

# Adds wrappers that replace themselves with a script's process, so that it receives signals.
install_wrappers() {
  directory=$DIEGOD_IMAGE_ROOT$tools
  mkdir -p "$directory/bin"
  [ -z "$spec$bun_spec" ] || cp -a "$manager_directory" "$directory/manager"
  if [ "$use" = processes ]; then
    cp -a "$DIEGOD_TOOLS/node/usr/local/." "$directory/runtime"
    rm -rf "$directory/runtime/include" "$directory/runtime/share"
    # The app's image can be smaller than that of the build, which has installed this library.
    ldd "$directory/runtime/bin/node" | awk '$1 ~ /^libatomic/ && $3 ~ /^\/(usr\/)?lib/ { print $3 }' |
      while IFS= read -r library; do install -D -m 644 "$library" "$DIEGOD_IMAGE_ROOT/usr/lib/${library##*/}"; done
  fi
  printf '%s' "$run_script_js" >"$directory/run_script.cjs"
  for name in npm npx "$manager" ${bun_spec:+bun}; do
    [ "$name" != bun ] || ln -sf ../manager/bin/bunx "$directory/bin/bunx"
    cat >"$directory/bin/$name" <<'END'
#!/bin/sh
command=$(NODE_OPTIONS= node "${0%/*}/../run_script.cjs" "${0##*/}" "$@") || exit
eval "$command"
END
  done
  chmod -R a+rX "$directory"
  chmod 755 "$directory"/bin/*
  # pnpm's commands are scripts too.
  for top in '' "$DIEGOD_IMAGE_ROOT"; do
    pass_variables "$top$app"/node_modules/.bin/* ${member:+"$top$PWD"/node_modules/.bin/*}
  done
  pass_variables "$directory"/bin/*
}

case ${NODE_ENV:-production}:${NPM_CONFIG_PRODUCTION:-}:${YARN_PRODUCTION:-} in
  *:false*) retain_dev=1 ;;
  production:*) ;;
  *) retain_dev=1 ;;
esac
cd "$project_root" || exit
if [ "$use" != server ]; then
  PATH=$DIEGOD_TOOLS/node/usr/local/bin:$PATH
  node -v >/dev/null || { echo "error: Node.js does not run on this image. Use Debian-based images"; exit 1; }
  [ -f package.json ] || echo '{}' >package.json
fi
remove_modules
given_node_env=${NODE_ENV:-}
prepare_node "$retain_dev"
scope=all
if [ -z "$installs" ]; then
  scope=none
  # With this variable, the command's own installation would omit the dev dependencies.
  [ -n "$given_node_env" ] || unset NODE_ENV
elif [ -z "$build_script$built_members${DIEGOD_BUILD_COMMAND:-}$hooks$retain_dev$heroku_scripts$*" ] &&
  [ -n "$reusable" ] && [ "$flavor" != berry ]; then
  scope=production
fi
if [ -n "$installs" ]; then
  # If no script needs the dependencies, those of the cache go directly into the image.
  if [ "$scope" = production ]; then target=$DIEGOD_IMAGE_ROOT$PWD; else target=.; fi
  provide_dependencies "$scope" "$target"
  run_install_hooks
fi
if [ -d "$cache/next" ]; then
  touch_sources
  mkdir -p "$app/.next"
  # Pages would be built from the responses that an earlier build has received.
  rm -rf "$app/.next/cache" "$cache/next/fetch-cache"
  mv "$cache/next" "$app/.next/cache"
fi
run_build_script "$app"
if [ -d "$app/.next/cache" ]; then
  rm -rf "$cache/next-new"
  mv "$app/.next/cache" "$cache/next-new"
  mv "$cache/next-new" "$cache/next"
fi
(cd "$app" && "$@")
if [ "$use" != assets ] && [ "$scope" = all ] && [ -z "$retain_dev" ]; then prune_dev_dependencies; fi
run_heroku_script heroku-cleanup
rm -rf node_modules/.cache "$app/node_modules/.cache"
case $project_root in ./*) cd "$app" || exit ;; esac
# Registry credentials must not reach the image. A read-only file is a mounted secret, which is not copied.
find . -name node_modules -prune -o -type f \( -name .npmrc -o -name .yarnrc -o -name .yarnrc.yml \) \
  -exec test -w {} \; -exec sed -i -E '/_auth|_password|npmAuth|[$][{]|:\/\/[^/]*@/d' {} +
if [ "$use" = assets ]; then remove_modules; else install_wrappers; fi
