"""The sabot command."""

import os
import signal
import sys

from ._process import PROGRAM, environment


def main() -> None:
    # Python ignores these signals, and the program and its children would inherit that.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    signal.signal(signal.SIGXFSZ, signal.SIG_DFL)
    os.execve(PROGRAM, [PROGRAM, *sys.argv[1:]], environment())


if __name__ == "__main__":
    main()
