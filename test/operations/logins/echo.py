"""Sends each line of its input with the package oncemq, and then prints "echo" and the line.

The arguments are the nodes, and either a user and a password or a URL that serves access tokens.
"""

import sys
import urllib.request

import oncemq


def download() -> str:
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(sys.argv[2]) as response:
        return response.read().decode()


login = {"user": sys.argv[2], "password": sys.argv[3], "plain": True} if sys.argv[3:] else {"token": download}
with oncemq.connect(sys.argv[1], timeout=120, **login) as client:
    for line in sys.stdin:
        client.send("python", line)
        print("echo", line, flush=True)
