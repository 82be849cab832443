"""Keeps a connection with Proton's default reconnecting, and prints "echo N" when it opens for the Nth time.

The arguments are the nodes, a user and a password.
"""

import sys

from proton import Event
from proton.handlers import MessagingHandler
from proton.reactor import Container


class Counter(MessagingHandler):
    opened = 0

    def on_start(self, event: Event) -> None:
        nodes, user, password = sys.argv[1:]
        event.container.connect(
            urls=nodes.split(","), user=user, password=password, allowed_mechs="PLAIN", allow_insecure_mechs=True
        )

    def on_connection_opened(self, event: Event) -> None:
        self.opened += 1
        print("echo", self.opened, flush=True)


Container(Counter()).run()
