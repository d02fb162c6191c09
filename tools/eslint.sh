#!/bin/sh
# Runs ESLint on the dashboard's JavaScript. The first run installs it below .cache/programs.
set -eu
cd "$(dirname "$0")/.."

# ESLint 10 does not run on Debian 12's Node.js 18.
ESLINT=9.39.5
GLOBALS=17.16.0
installed="$PWD/.cache/programs/eslint-$ESLINT-$GLOBALS"

command -v node >/dev/null 2>&1 || sh tools/apt.sh nodejs
if [ ! -e "$installed/complete" ]; then
    command -v npm >/dev/null 2>&1 || sh tools/apt.sh npm
    echo "set-up: installing ESLint $ESLINT with npm"
    npm install --prefix "$installed" --ignore-scripts --no-audit --no-fund --loglevel=error \
        "eslint@$ESLINT" "@eslint/js@$ESLINT" "globals@$GLOBALS"
    touch "$installed/complete"
fi

NODE_PATH="$installed/node_modules" "$installed/node_modules/.bin/eslint" \
    --config tools/eslint.config.cjs --max-warnings 0 diegod/dashboard/page
