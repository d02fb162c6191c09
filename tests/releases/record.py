"""`python -m tests.releases.record COMMIT FORMAT` records a release's interfaces from its code."""

import argparse
import gzip
import os
import subprocess
import sys
import tempfile
from pathlib import Path

RELEASES = Path(__file__).parent
FILE_NAME = "interfaces.json.gz"


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.releases.record", description=__doc__)
    parser.add_argument("commit")
    parser.add_argument("format", type=int, help="the release's cluster format")
    options = parser.parse_args()
    command = ["git", "archive", options.commit, "diegod"]
    archive = subprocess.run(command, cwd=RELEASES.parents[1], stdout=subprocess.PIPE)
    if archive.returncode:
        parser.error(f"cannot read the commit {options.commit}")
    with tempfile.TemporaryDirectory() as source:
        subprocess.run(["tar", "-x"], input=archive.stdout, cwd=source, check=True)
        command = [sys.executable, RELEASES / "interfaces.py"]
        listed = subprocess.check_output(command, env=os.environ | {"PYTHONPATH": source})
    file = RELEASES / f"format-{options.format}" / FILE_NAME
    for earlier in RELEASES.glob(f"format-*/{FILE_NAME}"):  # only the previous release counts
        earlier.unlink()
    file.parent.mkdir(exist_ok=True)
    file.write_bytes(gzip.compress(listed, mtime=0))


if __name__ == "__main__":
    main()
