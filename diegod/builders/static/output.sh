# shellcheck shell=sh disable=SC2154,SC2034
# Sets `root` to the output of a build, which has started at the time of the file `started`.
if [ -z "$root" ]; then
  # The output is the highest directory in which the build wrote an index.html.
  root=$(find . \( -name node_modules -o -name '.?*' ! -name .output ! -name .vitepress ! -name .vuepress \) -prune \
    -o -name index.html -newer "$started" -print |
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
