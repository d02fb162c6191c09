# Builds the image that polls and deploys Git repositories.
# shellcheck disable=SC2154,SC1091  # parameters.sh is generated, and sets the variables
exec 2>&1
set -eu
. /diegod/scripts/parameters.sh
. /diegod/scripts/common.sh
export DIEGOD_IMAGE_ROOT=/diegod/image DIEGOD_BASE_ID=git PYTHONPATH="/diegod/image$library"

# Only Git commands that diegod does not use need these 50 MB of Perl.
printf 'path-exclude=%s\n' '/usr/share/perl/*' '/usr/lib/*/perl/*' >/etc/dpkg/dpkg.cfg.d/diegod
echo force-unsafe-io >>/etc/dpkg/dpkg.cfg.d/diegod
sh /diegod/scripts/apt.sh

step "Installing diegod's client"
python3 -m pip install --quiet --no-cache-dir --disable-pip-version-check --root-user-action=ignore \
    --only-binary=:all: --no-compile --target "$PYTHONPATH" -r /diegod/scripts/library/requirements.txt ||
    fail $? "pip failed. Check that the cell can reach the Python package index"
cp -R /diegod/source/. /diegod/scripts/library/. "$PYTHONPATH"
python3 -m compileall -q --invalidation-mode unchecked-hash "$PYTHONPATH"
python3 -Pc 'import diegod.git_runner.deploy, diegod.specs.apps.manifest'
