"""`python -m tools.manual`: builds the manual in build/manual."""

import sys

from .site import ROOT, BuildError, build


def main() -> int:
    target = ROOT / "build/manual"
    try:
        build(ROOT, target)
    except BuildError as error:
        print(f"{error}\nthe manual was not built", file=sys.stderr)
        return 1
    print(f"Open {target / 'index.html'}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
