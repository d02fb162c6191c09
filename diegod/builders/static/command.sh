# shellcheck shell=sh disable=SC2154,SC2034
# Builds a site that has no package.json, with the manifest's command.
source_directory=/diegod/source/$app_member
started=$(mktemp)
build_assets
