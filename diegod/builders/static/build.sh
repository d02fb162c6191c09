# shellcheck shell=sh disable=SC2154,SC2034
# Builds a site with Node.js, and sets `root` to the build's output. It follows dependencies.sh.
# The build runs in the cache, so that node_modules never has to be copied.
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
source_directory=$PWD
cd "$work" || exit
if [ -n "$installed" ]; then run_install_hooks; else install_dependencies all; fi
touch "$scratch/started"
status=0
run_build_script || status=$?
[ "$status" -ge 128 ] || echo "$key" >"$cache/site-key"
[ "$status" = 0 ] || exit "$status"
run_heroku_script heroku-cleanup

if [ -z "$root" ]; then
  # The output is the highest directory in which the build wrote an index.html.
  root=$(find . \( -name node_modules -o -name '.?*' ! -name .output ! -name .vitepress ! -name .vuepress \) -prune \
    -o -name index.html -newer "$scratch/started" -print |
    awk -F/ '{ sub(/\/index.html$/, ""); print NF, $0 }' | sort -n |
    awk 'NR == 1 { depth = $1 } $1 == depth { sub(/^[0-9]+ /, ""); print }')
  for name in dist build out _site; do
    if [ -z "$root" ] && [ -f "$name/index.html" ]; then root=$name; fi
  done
  if [ -z "$root" ] && [ -f "$source_directory/$source_root/index.html" ]; then root=$source_root; fi
  if [ -z "$root" ] || [ "$(echo "$root" | wc -l)" -gt 1 ]; then
    echo "The build wrote index.html to no directory, or to several. Add a file named Staticfile with the line 'root: DIRECTORY'." >&2
    exit 1
  fi
fi
if [ -z "$pushstate" ] && [ ! -f "$root/404.html" ]; then pushstate=on; fi
