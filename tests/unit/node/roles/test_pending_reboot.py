"""Detection of a pending reboot on Debian and Ubuntu."""

import os
import time

from diegod.node.roles.pending_reboot import reboot_reason


def test_a_kernel_that_was_installed_after_the_boot_needs_a_reboot(tmp_path):
    for name in ("boot", "proc"):
        (tmp_path / name).mkdir()
    (kernel := tmp_path / "boot/vmlinuz-6.1.0-28-amd64").touch()
    os.utime(kernel, (0, 0))
    for booted_in_s, reason in ((-60, "a kernel update"), (60, "")):
        (tmp_path / "proc/stat").write_text(f"ctxt 1\nbtime {time.time() + booted_in_s:.0f}\n")
        assert reboot_reason(tmp_path) == reason


def test_the_marker_file_of_ubuntu_needs_a_reboot(tmp_path):
    (tmp_path / "run").mkdir()
    assert reboot_reason(tmp_path) == ""
    (tmp_path / "run/reboot-required").touch()
    assert reboot_reason(tmp_path) == "updated packages"
