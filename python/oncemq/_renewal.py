"""Keeps a connection open across the expiry of its access token.

SASL cannot be repeated on an open connection. So each new token is shown on a short second connection to the same node,
under the same lease. That has a routine of its own, because the first connection's may be waiting for a message.
"""

import logging
import time
import uuid
from functools import partial

from ._channel import Channel
from ._deadline import Deadline
from ._driver import call_blocking, current_driver, sleep
from ._errors import ConnectionLost, Refused
from ._settings import Node, Settings
from ._tokens import AccessTokens, expiry

log = logging.getLogger("oncemq")

_SHORTEST, _LONGEST = 1.0, 3600.0  # seconds between two calls of the source
_TIMEOUT = 10.0  # seconds for showing a token


async def keep_renewed(connection: Channel, settings: Settings) -> None:
    """Renew the login of an open connection until it is closed, if it has used a token."""
    if settings.tokens:
        settings.tokens.accepted = True
        driver = type(await current_driver())
        driver(partial(_renew, connection, settings, settings.tokens), "oncemq-token-renewal").start()


async def _renew(connection: Channel, settings: Settings, tokens: AccessTokens) -> None:
    node = connection.node
    shown = connection.password
    while True:
        # A source may keep a token until near its end, so it is asked whenever half of the remaining time has passed.
        await sleep(min(max((expiry(shown) - time.time()) / 2, _SHORTEST), _LONGEST), connection.wire.closed, _SHORTEST)
        if connection.wire.closed():
            return
        try:
            if await call_blocking(tokens.get) != shown:
                shown = await _show(node, settings)
            elif expiry(shown) < time.time():
                log.warning("the access token has expired, and the token source fails or gives no new one")
        except (ConnectionLost, Refused) as error:
            log.warning("could not show a new access token to %s: %s", node, str(error))


async def _show(node: Node, settings: Settings) -> str:
    """Log in and leave. Return the token that was used."""
    connection = Channel(node, settings)
    await connection.log_in(uuid.uuid4(), 1, Deadline(_TIMEOUT))
    connection.leave()
    return connection.password
