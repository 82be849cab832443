"""Nodes of the binary in $ONCEMQ, and programs that use the package, as child processes."""

import subprocess
import sys

from oncemq.testing import Cluster


def cluster(add_cleanup, size, *flags, dev=True):
    """Start nodes. add_cleanup registers the function that kills them."""
    started = Cluster(size, flags=flags, dev=dev)
    add_cleanup(started.close)
    return started


def start(add_cleanup, command):
    command = ["setpriv", "--pdeathsig", "KILL", *command]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    add_cleanup(process.communicate)
    add_cleanup(process.kill)
    return process


def python(add_cleanup, program, *arguments):
    """Start a program that has oncemq and sys imported."""
    return start(add_cleanup, [sys.executable, "-u", "-c", f"import oncemq, sys\n{program}", *arguments])
