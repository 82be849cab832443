"""Nodes of the binary in $ONCEMQ, and programs that use the package, as child processes."""

import os
import subprocess
import sys
import unittest
from unittest import mock

from oncemq.testing import Cluster

LONG = bool(os.environ.get("ONCEMQ_LONG"))
NIGHTLY = LONG and bool(os.environ.get("ONCEMQ_NIGHTLY"))
long_only = unittest.skipUnless(LONG, "runs only in the long form: set ONCEMQ_LONG=1")


def cluster(add_cleanup, size, *flags, dev=True):
    """Start nodes. add_cleanup registers the function that kills them."""
    started = Cluster(size, flags=flags, dev=dev)
    add_cleanup(started.close)
    return started


def tolerate_silence(add_cleanup, seconds):
    """Keep this process's clients on a node that is merely slow. add_cleanup registers the function that undoes it."""
    patch = mock.patch("oncemq._channel.SILENCE", seconds)
    patch.start()
    add_cleanup(patch.stop)


def start(add_cleanup, command):
    command = ["setpriv", "--pdeathsig", "KILL", *command]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    add_cleanup(process.communicate)
    add_cleanup(process.kill)
    return process


def python(add_cleanup, program, *arguments):
    """Start a program that has oncemq and sys imported."""
    return start(add_cleanup, [sys.executable, "-u", "-c", f"import oncemq, sys\n{program}", *arguments])
