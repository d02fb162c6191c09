"""Prints the systemd units of this machine's roles, for the package's postinst script."""

import sys

from diegod.config.default_file import DEFAULT_FILE
from diegod.config.errors import ConfigError
from diegod.config.load import load_settings
from diegod.node.setup.units import units_of


def main() -> None:
    try:
        roles = load_settings(DEFAULT_FILE, {}).settings.roles
    except ConfigError as error:
        sys.exit(str(error))
    if not roles:
        sys.exit(f"{DEFAULT_FILE} specifies no roles")
    sys.stdout.write(" ".join(units_of(roles)))


if __name__ == "__main__":
    main()
