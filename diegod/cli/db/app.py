"""Assembles `diegod db`. Importing each module registers its subcommands."""

# The order is that of the help.
# isort: off
from diegod.cli.db import create as create
from diegod.cli.db import ls as ls

from diegod.cli.db import bind as bind
from diegod.cli.db import shell as shell
from diegod.cli.db import connect as connect
from diegod.cli.db import dumps as dumps

from diegod.cli.db import restore as restore
from diegod.cli.db import recover as recover
from diegod.cli.db import update as update
from diegod.cli.db import rotate as rotate
from diegod.cli.db import rm as rm
from diegod.cli.db.group import app as app
