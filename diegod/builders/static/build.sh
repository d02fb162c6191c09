# shellcheck shell=sh disable=SC2154,SC2034
# Builds a site with Node.js, and enters the app's directory in the build. It follows dependencies.sh.
# The build runs in the cache, so that node_modules never has to be copied.
cd "$project_root" || exit
find . -name node_modules -prune -exec rm -rf {} +
prepare_node site
work=$cache/site
installed=$(cat "$cache/site-key" 2>/dev/null || true)
# An interrupted build leaves no key, so the next one installs again.
rm -f "$cache/site-key"
if [ -n "$reusable" ] && [ "$installed" = "$key" ]; then
  find "$work" -name node_modules -prune -o ! -type d ! -name install-state.gz ! -name "yarn.lock" -exec rm -f {} +
  find "$work" -depth -mindepth 1 -type d -empty ! -path '*/node_modules/*' -delete
else
  installed=''
  rm -rf "$work"
fi
mkdir -p "$work"
# Secret files are linked, so that the cache does not get a copy.
printf '%s\n' "$DIEGOD_SECRET_PATHS" | sed -n "s|^$PWD/|./|p" >"$scratch/secrets"
tar -X "$scratch/secrets" -cf "$scratch/source.tar" .
tar -C "$work" -xmof "$scratch/source.tar"
rm "$scratch/source.tar"
while IFS= read -r path; do ln -s "$PWD/$path" "$work/$path"; done <"$scratch/secrets"
source_directory=$app DIEGOD_TOP=$work
touch "$DIEGOD_STARTED"
cd "$work" || exit
if [ -n "$installed" ]; then echo "-----> Reusing the dependencies of the previous build"; else provide_dependencies all .; fi
: >"$scratch/installed"
run_install_hooks
started=$(mktemp)
status=0
run_build_script ".$member" || status=$?
[ "$status" != 0 ] || run_heroku_script heroku-cleanup
# If a script has changed the packages, the next build extracts them again. Hidden entries are caches.
changed=$(find . -path '*/node_modules/.*' -name '.*' ! -name .pnpm ! -name .bun ! -name .prisma -prune -o \
  -path '*/node_modules/*' -cnewer "$scratch/installed" -print | head -n 1)
[ "$status" -ge 128 ] || [ -n "$changed" ] || [ ! -d node_modules ] || [ -z "$reusable" ] || echo "$key" >"$cache/site-key"
[ "$status" = 0 ] || exit "$status"
cd ".$member" || exit
