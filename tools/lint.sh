#!/bin/sh
# Runs ruff, the import contracts, the generated code check, ESLint and shellcheck.
set -eu
cd "$(dirname "$0")/.."

.venv/bin/ruff check .
.venv/bin/ruff format --check .
.venv/bin/lint-imports
sh tools/generate.sh --check
sh tools/eslint.sh

command -v shellcheck >/dev/null 2>&1 || sh tools/apt.sh shellcheck
shellcheck .ci/run tools/*.sh packaging/deb/hand-over packaging/deb/post* packaging/deb/prerm
shellcheck --shell=sh diegod/builders/[!d]*/*.sh
shellcheck --shell=bash diegod/cellruntime/actions/runner.sh diegod/builders/dockerfile/*.sh

# A backup task runs volume_repository.sh followed by one other script, so they are checked
# together. Their text is stored in task definitions, so exceptions are listed here, not in them:
# SC2034, the listing does not use every shared variable; SC1010, "done" is the name of a step;
# SC3028, RANDOM only adds jitter and counts as 0 in a shell without it.
for script in backup backup_list restore; do
    cat diegod/specs/volume_repository.sh "diegod/specs/volume_$script.sh" |
        shellcheck --shell=sh --exclude=SC2034,SC1010,SC3028 - ||
        { echo "in volume_repository.sh + volume_$script.sh" >&2 && exit 1; }
done
