"""Builds the busybox root file system. The plugin's README names this module."""

from diegod.rootfs.busybox import build_busybox

__all__ = ["build_busybox"]
