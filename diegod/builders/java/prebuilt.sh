# Prepares an app that is already compiled. A zip archive does not retain the mode of start scripts.
# shellcheck disable=SC2154  # the builder prepends the parameters
for script in $scripts; do
    chmod +x "./$script"
    pass_variables "./$script"
done
build_assets
