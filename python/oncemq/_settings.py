"""The address list, the credentials and the TLS settings of a client."""

import inspect
import os
import re
import ssl
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple
from urllib.parse import unquote

from ._deadline import POLL
from ._tokens import AccessTokens
from ._tracing import Tracing

_PORTS = {"amqp": 5672, "amqps": 5671}
_MAX_NODES = 64
_SHORTEST_SILENCE = 1  # seconds; a node sends a heartbeat twice in that time
_NAME = r"[\w-]{1,63}(?:\.[\w-]{1,63})*\.?"
_HOST = re.compile(rf"(?:\[(?P<ipv6>[0-9A-Fa-f:.]+)\]|(?P<name>{_NAME}))(?::(?P<port>[0-9]+))?/?", re.ASCII)


class Node(NamedTuple):
    """The address of one node."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@dataclass(frozen=True)
class Settings:
    """Everything that is needed to connect. tls is None for amqp://."""

    nodes: list[Node]
    """Those of the address list, and then those that learn has added. All sessions share the list."""
    tls: ssl.SSLContext | None
    user: str | None
    password: str | None = field(repr=False)
    tokens: AccessTokens | None = None
    plain: bool | None = None
    """True allows only PLAIN, None prefers it to SCRAM, and False prefers SCRAM."""
    allow_cleartext: bool = False
    datetimes: bool = False
    name: str | None = None
    heartbeat: float | None = None
    """The most seconds between two frames of a connection."""
    silence: float | None = None
    """The seconds after which a node that sends nothing is left, or None for the default."""
    heartbeat_thread: bool = False
    """Whether connections that receive need _heartbeats."""
    tracing: Tracing = Tracing()
    ignore_server_list: bool = False

    def learn(self, announced: object) -> None:
        """Add the nodes of a failover-server-list, up to a total of 64."""
        is_local = self.plain and not self.tls and not self.allow_cleartext  # another machine gets no such login
        if self.ignore_server_list or is_local or not isinstance(announced, list):
            return
        for each in announced:
            match each:
                case {"network-host": str(host), "port": int(port)}:
                    if (host, port) not in self.nodes and len(self.nodes) < _MAX_NODES:
                        self.nodes.append(Node(host, int(port)))


def read_tracing(option: bool) -> Tracing:
    """Check the option tracing of a client or an outbox. Raises ImportError if it needs a package that is missing."""
    if not isinstance(option, bool):
        raise ValueError("tracing must be True or False")
    if not option:
        return Tracing()
    from ._otel import OpenTelemetry

    return OpenTelemetry()


def read_settings(
    urls: str | Sequence[str],
    user: str | None,
    password: str | None,
    ca_file: str | os.PathLike[str] | None,
    tls: ssl.SSLContext | None,
    token: Callable[[], str] | None = None,
    plain: bool | None = None,
    allow_cleartext: bool = False,
    datetimes: bool = False,
    name: str | None = None,
    heartbeat: float | None = None,
    silence: float | None = None,
) -> Settings:
    """Check the arguments of connect. The errors quote no part of urls but the scheme, as it may hold a password."""
    if not isinstance(name, str | None):
        raise ValueError(f"the name must be text, not {type(name).__name__}")
    if heartbeat is not None and not heartbeat >= POLL:
        raise ValueError(f"the heartbeat is {heartbeat} s: want at least {POLL} s, or None")
    if silence is not None and not (isinstance(silence, int | float) and silence >= _SHORTEST_SILENCE):
        raise ValueError(f"the silence is {silence!r}: want a number of at least {_SHORTEST_SILENCE} s, or None")
    scheme, login, nodes = _parse(urls if isinstance(urls, str) else ",".join(urls))
    if login and user is None:
        account, colon, secret = login.partition(":")
        user, password = unquote(account), unquote(secret) if colon else password
    if token is not None and (not callable(token) or inspect.iscoroutinefunction(token)):
        raise ValueError("token must be a plain function that returns the current access token")
    if token and (user or password):
        raise ValueError("give either a token source, or a user and a password")
    if bool(user) != bool(password):
        raise ValueError("give both a user and a password, or neither")
    if scheme == "amqp" and (ca_file is not None or tls):
        raise ValueError("ca_file and tls need amqps:// addresses")
    if ca_file is not None and tls:
        raise ValueError("give either ca_file or tls")
    if scheme == "amqps" and not tls:
        try:
            tls = ssl.create_default_context(cafile=ca_file)
        except OSError as error:
            raise ValueError(f"cannot read CA certificates from {ca_file}: {error}") from error
        tls.minimum_version = ssl.TLSVersion.TLSv1_3
    tokens = AccessTokens(token) if token else None
    plain = True if token else plain
    name = _program_name() if name is None else name
    return Settings(nodes, tls, user, password, tokens, plain, allow_cleartext, datetimes, name, heartbeat, silence)


def _program_name() -> str:
    """Return the first 32 bytes of the base name of the script, or else of the interpreter. It has no argument."""
    script = sys.argv[0] if sys.argv else ""
    if script in ("", "-", "-c", "-m"):
        script = sys.executable or ""
    folder, name = os.path.split(os.path.normpath(script))
    if name == "__main__.py":  # python -m PACKAGE
        name = os.path.basename(folder) or name
    return name.encode(errors="ignore")[:32].decode(errors="ignore")


def _parse(urls: str) -> tuple[str, str, list[Node]]:
    """Return the scheme, the percent-encoded credentials and the nodes."""
    schemes, logins, nodes = set(), set(), list[Node]()
    for url in re.split(r",\s*(?=[A-Za-z]+://)", urls.strip()):
        prefix = re.match(r"([A-Za-z][A-Za-z0-9+.-]*)://", url)
        scheme = prefix[1].lower() if prefix else "amqp"
        if scheme not in _PORTS:
            raise ValueError(f"the address list has the scheme {scheme}://: want amqp:// or amqps://")
        schemes.add(scheme)
        login, _, hosts = url[prefix.end() if prefix else 0 :].rpartition("@")
        if re.search("[@/]", login) or "," in login and login.count(":") != 1:
            raise ValueError("the address list is ambiguous: give the user and password once, percent-encoded")
        logins.add(login)
        for host in hosts.split(","):
            found = _HOST.fullmatch(host.strip())
            if not found or not 0 < (port := int(found["port"] or _PORTS[scheme])) < 65536:
                raise ValueError(
                    f"address {len(nodes) + 1} of the list is invalid: want host or host:port, as in "
                    "amqp://mq1,mq2:5672, with an IPv6 address in brackets, and no path or query"
                )
            nodes.append(Node(found["ipv6"] or found["name"], port))
    if len(schemes) > 1 or len(logins - {""}) > 1:
        raise ValueError("the address list mixes schemes or credentials")
    return schemes.pop(), max(logins), nodes
