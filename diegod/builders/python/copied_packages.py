"""Prints the uploaded paths of the local packages that an environment has as copies.

The build runs this file with the app's Python. Settings and other packages can select a local
package, so only the installation shows them all. It also writes into their directories, so the
printed paths are those of the unchanged upload.
"""

import json
import re
import sys
from pathlib import Path
from urllib.parse import unquote, urlsplit

_UPLOAD = "/diegod/source"
_SOURCE = re.compile(r"/(?:app|workspace)(/.*)?", re.DOTALL)
_BUILD_FILES = ("pyproject.toml", "setup.py", "setup.cfg", "hatch_build.py", "pdm_build.py")
_DEPENDENCY_TABLE = re.compile(rb"(?ms)^\[tool\.(uv\.sources|poetry\.dependencies)\].*?(?=^\[|\Z)")
_PARENT = re.compile(rb"""(?<!\.)\.\.["'/]|pardir|\.parent\.parent|\.parents|dirname\(\S*dirname""")


def _reads_other_directories(package: Path) -> bool:
    texts = ((package / name).read_bytes() for name in _BUILD_FILES if (package / name).is_file())
    return any(_PARENT.search(_DEPENDENCY_TABLE.sub(b"", text)) for text in texts)


def _print_copies(environment: Path) -> None:
    for file in environment.glob("lib/*/site-packages/*.dist-info/direct_url.json"):
        origin = json.loads(file.read_bytes())
        url = urlsplit(origin["url"])
        if url.scheme != "file" or origin.get("dir_info", {}).get("editable"):
            continue
        package = Path(unquote(url.path)).resolve()
        inside = _SOURCE.fullmatch(str(package))
        if inside:
            below = "" if _reads_other_directories(package) else inside.group(1) or ""
            sys.stdout.write(f"{_UPLOAD}{below}\n")


if __name__ == "__main__":
    _print_copies(Path(sys.argv[1]))
