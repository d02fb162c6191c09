"""The external commands that every OCI backend runs, with their supported versions."""

from diegod.contracts.programs import OutsideProgram

# fmt: off
HOST_PROGRAMS = (
    OutsideProgram("conmon", "container output and exit statuses", "conmon",
                   "2.0.25", "2.2", "conmon version "),
    OutsideProgram("nft", "container networking", "nftables",
                   "0.9.8", "1.1", "nftables v"),
    OutsideProgram("conntrack", "moving UDP flows to other instances", "conntrack",
                   "1.4.6", "1.4", "conntrack v"),
    OutsideProgram("tini-static", "the init process (PID 1) of containers", "tini",
                   "0.19", "0.19", "tini version "),
)
# fmt: on
