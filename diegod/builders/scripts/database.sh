# Builds the image of a database engine from Debian's packages.
# shellcheck disable=SC2154,SC1091  # parameters.sh is generated, and sets the variables
exec 2>&1
set -eu
. /diegod/scripts/parameters.sh
. /diegod/scripts/common.sh
export DIEGOD_IMAGE_ROOT=/diegod/image DIEGOD_BASE_ID=database
root=$DIEGOD_IMAGE_ROOT

. /etc/os-release
[ "$ID ${VERSION_ID:-}" = "debian $debian" ] ||
    fail 1 "the base image $build_image is $PRETTY_NAME, but the database needs Debian $debian." \
        "Correct the cluster setting base-image.debian"

# The volume's files must have the same owner in every later image.
echo "$engine:x:$uid:$uid::/var/lib/database:/bin/sh" >>/etc/passwd
echo "$engine:x:$uid:" >>/etc/group
mkdir -p /var/lib/database
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d
echo force-unsafe-io >>/etc/dpkg/dpkg.cfg.d/diegod
. /diegod/scripts/before_packages.sh
sh /diegod/scripts/apt.sh

version=$(dpkg-query --show --showformat '${source:Upstream-Version}' "${packages%% *}")
case $version in
"$major" | "$major"[!0-9]*) ;;
*) fail 1 "the package mirror has $engine $version, but the database needs version $major" ;;
esac
. /diegod/scripts/after_packages.sh
cp /etc/passwd /etc/group "$root/etc"
echo "$data_format" >"$root$format_file"
install -d -o "$uid" -g "$uid" -m 700 "$root$volume" "$root/var/lib/database"
install -d -o "$uid" -g "$uid" -m 755 "$root$runtime"
echo "${version%%+*} $(dpkg-query --show | digest)" >"$result_file"
