# shellcheck shell=sh disable=SC2154,SC1091
# Copies the directory `root` and the configuration of nginx to `site`, which becomes the image's /app.
root=${root:-$source_root}
# The other files of a workspace are not part of the site.
[ -z "$app_member" ] || find . -name node_modules -prune -o -type l -exec sh -c '
  for link; do
    case $(realpath -m "$link")/ in "$0"/*) ;; *) echo "Not published, because it leaves the app: ${link#./}"; rm "$link" ;; esac
  done' "$(pwd -P)" {} +
. /diegod/scripts/hidden.sh
if [ -n "${source_directory:-}" ]; then written=-cnewer; else written=-newer; fi
unchanged_hidden "$written" | for_lines rm -f
if [ ! -d "$root" ]; then
  echo "Staticfile: the root directory '$root' does not exist after the build. Correct its name." >&2
  exit 1
fi
echo "-----> Publishing ${root#./}"
lists=$(mktemp -d)
rm -rf "$site"
mkdir -p "$site/public" "$site/hashed" "$site/bin"
(
  cd "$root" || exit
  find -L . \( -name '.?*' ! -name .well-known -o -path ./node_modules \) -prune -o -type f -print |
    grep -Ev '^\./(Procfile|Staticfile|Aptfile|Dockerfile|manifest\.ya?ml|package(-lock)?\.json|nginx[^/]*\.conf|nginx/.*\.conf|Caddyfile|Gemfile(\.lock)?|go\.(mod|sum)|bun\.lockb?|yarn\.lock|pnpm-(lock|workspace)\.yaml)$' |
    sort >"$lists/all"
  # A bundler's content hash is hexadecimal, or eight characters that are not a lower-case word.
  {
    grep -E '^\./(_next/static|_app/immutable|_astro)/' "$lists/all" || true
    grep -E '[.-]([0-9a-f]{8,32}|[A-Za-z0-9_-]{8})(\.chunk)?\.[a-z0-9]+$' "$lists/all" |
      grep -E '/(assets|static|_nuxt)/|[.-]([0-9a-f]{8,32}|[A-Z0-9]{8})\.(js|css)$' |
      grep -Ev '[.-]([A-Za-z][a-z_-]{7}|[a-z_-]+[0-9]{1,2}|[0-9._-]{8})\.[a-z0-9]+$|\.(html|json)$' || true
  } | while IFS= read -r file; do
    # Users can edit a file of the source without renaming it.
    if [ -z "${source_directory:-}" ]; then
      case $file in *.js | *.css) printf '%s\n' "$file" ;; esac
    elif [ ! -e "$source_directory/$file" ] && [ ! -e "$source_directory/public/$file" ]; then
      printf '%s\n' "$file"
    fi
  done | sort -u >"$lists/hashed"
  comm -23 "$lists/all" "$lists/hashed" >"$lists/public"
  if [ -f "$hidden_list" ] && [ -n "${source_directory:-}" ]; then
    copies_of_hidden <"$lists/public" >"$lists/copies"
    sed 's|^\./|Not published, because its source is private or in .dockerignore: |' "$lists/copies"
    comm -23 "$lists/public" "$lists/copies" >"$lists/rest"
    mv "$lists/rest" "$lists/public"
  fi
  for part in public hashed; do
    [ -s "$lists/$part" ] || continue
    TAR_OPTIONS=--no-unquote tar -chf "$lists/$part.tar" -T "$lists/$part"
    # nginx derives ETags from the modification time, so each build needs a new one.
    tar -xmof "$lists/$part.tar" -C "$site/$part"
  done
)
[ -f "$site/public/index.html" ] || echo "Warning: there is no index.html, so the path / returns 404."

# Browsers that loaded an earlier index.html still request the hashed files of that build.
history=$DIEGOD_CACHE/hashed
mkdir -p "$history"
if [ -s "$lists/hashed" ]; then
  mv "$lists/hashed.tar" "$history/.new"
  mv "$history/.new" "$history/$(cksum <"$lists/hashed" | tr -dc 0-9).tar"
fi
# shellcheck disable=SC2012
ls -t "$history" | tail -n +5 | while read -r name; do rm "$history/$name"; done
for archive in "$history"/*.tar; do
  [ ! -f "$archive" ] || tar -xof "$archive" -C "$site/hashed"
done
# The files of this build take precedence.
[ ! -s "$lists/hashed" ] || tar -xmof "$history/$(cksum <"$lists/hashed" | tr -dc 0-9).tar" -C "$site/hashed"

printf '%s' "$nginx_conf" | sed "s/@PUSHSTATE@/${pushstate:-off}/" >"$site/nginx.conf"
printf '%s' "$start_sh" >"$site/start"
printf '%s' "$graceful_server_sh" >"$site/bin/nginx"
chmod -R a+rX "$site"
chmod 755 "$site/start" "$site/bin/nginx"
