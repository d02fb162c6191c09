"""Finding host processes through /proc."""

import shutil
import subprocess
from pathlib import Path
from subprocess import PIPE

from diegod_docker.processes import find


def test_process_is_found_if_its_name_is_truncated_mid_character(tmp_path):
    program = tmp_path / "abcdefghijklmné"  # 14 bytes, then a two-byte character
    program.symlink_to(shutil.which("sh"))
    with subprocess.Popen([program, "-c", "echo; read a"], stdin=PIPE, stdout=PIPE) as child:
        child.stdout.readline()
        assert Path(f"/proc/{child.pid}/comm").read_bytes().endswith(b"\xc3\n")
        assert find(child.pid) is not None
