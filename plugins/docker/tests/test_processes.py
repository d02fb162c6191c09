"""Processes of this machine, seen through /proc."""

import shutil
import subprocess
from pathlib import Path
from subprocess import PIPE

from diegod_docker.processes import find


def test_a_name_that_the_kernel_cuts_within_a_letter_hides_no_process(tmp_path):
    program = tmp_path / "abcdefghijklmné"  # 14 bytes, then one letter of two
    program.symlink_to(shutil.which("sh"))
    with subprocess.Popen([program, "-c", "echo; read a"], stdin=PIPE, stdout=PIPE) as child:
        child.stdout.readline()
        assert Path(f"/proc/{child.pid}/comm").read_bytes().endswith(b"\xc3\n")
        assert find(child.pid) is not None
