"""Prints what stomp.py observes of a broker, one "name: result" a line. Arguments: host:port for TCP and WebSocket.

No scenario waits for time to pass. To see that a queue has no more messages, it sends a last one and reads up to that.
"""

import itertools
import logging
import queue
import sys

import stomp

logging.disable(logging.CRITICAL)
TCP, WEB = ((host, int(port)) for host, port in (arg.split(":") for arg in sys.argv[1:]))
numbers = itertools.count()
clients = []


class RefusedError(Exception):
    pass


class Client(stomp.ConnectionListener):
    def __init__(self, kind=stomp.Connection12, address=TCP, headers=None, **options):
        self.answers, self.messages = queue.Queue(), queue.Queue()
        self.conn = kind([address], auto_decode=False, **options)
        self.conn.set_listener("", self)
        self.conn.connect("guest", "guest", headers=headers)
        self.connected = self.answer()
        clients.append(self)

    def on_connected(self, frame):
        self.answers.put(frame)

    on_receipt = on_error = on_connected

    def on_message(self, frame):
        self.messages.put(frame)

    def answer(self):
        frame = self.answers.get(timeout=60)
        if frame.cmd == "ERROR":
            raise RefusedError
        return frame.headers

    def call(self, command, headers, body=""):
        self.conn.send_frame(command, {**headers, "receipt": str(next(numbers))}, body)
        return self.answer()

    def send(self, to, *bodies, **headers):
        for body in bodies:
            self.call("SEND", {"destination": to, **headers}, body)

    def subscribe(self, to, headers=None, ack="auto", name="1"):
        self.call("SUBSCRIBE", {"destination": to, "id": name, "ack": ack, **(headers or {})})
        return self

    def receive(self):
        return self.messages.get(timeout=60)

    def settle(self, command, message, **headers):
        h = message.headers
        names = {"id": h["ack"]} if "ack" in h and self.connected.get("version") == "1.2" else {}
        self.call(command, {"message-id": h["message-id"], "subscription": h["subscription"], **names, **headers})

    def rest(self, to, **headers):
        self.send(to, "end", **headers)
        return [m.body.decode() for m in itertools.takewhile(lambda m: m.body != b"end", iter(self.receive, None))]

    def close(self):
        self.call("DISCONNECT", {})


def remaining(to):
    return Client().subscribe(to).rest(to)


def holding(to, ack):
    c = Client()
    c.send(to, "1", "2", "3")
    c.subscribe(to, ack=ack)
    return c, [c.receive() for _ in range(3)]


def echo(to, body="x", client=None, **headers):
    c = (client or Client()).subscribe(to)
    c.send(to, body, **headers)
    return c.receive()


def picked(message, *names):
    return [message.headers.get(name) for name in names]


SCENARIOS = {}


def scenario(name):
    return lambda run: SCENARIOS.setdefault(name, run)


for version, kind in {"1.0": stomp.Connection10, "1.1": stomp.Connection11, "1.2": stomp.Connection12}.items():

    @scenario(f"round trip in {version}")
    def round_trip(q, t, kind=kind):
        c = Client(kind).subscribe(q, ack="client")
        c.send(q, "grüße", colour="grün: 007")
        m = c.receive()
        c.settle("ACK", m)
        c.close()
        return m.body.decode(), m.headers["colour"], m.headers["destination"] == q, remaining(q)

    if version != "1.0":
        SCENARIOS[f"escapes in {version}"] = lambda q, t, k=kind: picked(echo(q, client=Client(k), a="\\n:\n"), "a")

SCENARIOS |= {
    "WebSocket": lambda q, t: echo(q, client=Client(stomp.WSConnection, WEB)).body,
    "binary body": lambda q, t: echo(q, b"\0\xff\n\0", **{"content-length": 4}).body,
    "large body": lambda q, t: len(echo(q, "x" * 300_000).body),
    "content-length of text": lambda q, t: picked(echo(q), "content-length"),
    "JMS headers": lambda q, t: picked(
        echo(q, priority=7, type="t", persistent="true", JMSXGroupID="g", expires=4102444800000,
             **{"correlation-id": "c", "reply-to": "/queue/r", "content-type": "text/plain"}),
        "priority", "type", "persistent", "JMSXGroupID", "expires", "correlation-id", "reply-to", "content-type"),
    "names of headers": lambda q, t: sorted(echo(q, persistent="true").headers),
    "default persistence": lambda q, t: picked(echo(q), "persistent"),
    "scheduled delivery": lambda q, t: echo(q, AMQ_SCHEDULED_DELAY=50).body,
    "heart-beats": lambda q, t: Client(heartbeats=(5000, 7000)).connected["heart-beat"],
    "unknown command": lambda q, t: Client().call("SNED", {}) and "ok",
    "missing destination": lambda q, t: Client().call("SEND", {}) and "ok",
    "unknown prefix": lambda q, t: Client().send("/queues/a", "x"),
    "bad priority": lambda q, t: Client().send(q, "x", priority="high"),
    "bad selector": lambda q, t: Client().subscribe(q, {"selector": "a ="}) and "ok",
    "bad ack mode": lambda q, t: Client().subscribe(q, ack="manual") and "ok",
    "repeated subscription id": lambda q, t: Client().subscribe(q).subscribe(q) and "ok",
    "unknown subscription": lambda q, t: Client().call("UNSUBSCRIBE", {"id": "9"}) and "ok",
    "commit without begin": lambda q, t: Client().call("COMMIT", {"transaction": "t"}) and "ok",
    "send without begin": lambda q, t: Client().send(q, "x", transaction="t"),
    "durable without client-id": lambda q, t: Client().subscribe(t, {"durable-subscription-name": "d"}) and "ok",
}

for mode in "client", "client-individual":

    @scenario(f"ack in mode {mode}")
    def ack(q, t, mode=mode):
        c, held = holding(q, mode)
        c.settle("ACK", held[1])
        c.close()
        return remaining(q)


for ending in "COMMIT", "ABORT":

    @scenario(f"sends and {ending}")
    def sends(q, t, ending=ending):
        c = Client()
        c.call("BEGIN", {"transaction": "t"})
        c.send(q, "1", "2", transaction="t")
        c.call(ending, {"transaction": "t"})
        return remaining(q)

    @scenario(f"ack and {ending}")
    def acks(q, t, ending=ending):
        c, held = holding(q, "client-individual")
        c.call("BEGIN", {"transaction": "t"})
        c.settle("ACK", held[0], transaction="t")
        c.call(ending, {"transaction": "t"})
        c.close()
        return remaining(q)


@scenario("nack")
def nack(q, t):
    c, held = holding(q, "client-individual")
    c.settle("NACK", held[0])
    c.close()
    return remaining(q)


@scenario("second ack")
def second_ack(q, t):
    c, held = holding(q, "client-individual")
    c.settle("ACK", held[0])
    c.settle("ACK", held[0])


@scenario("redelivered")
def redelivered(q, t):
    c, held = holding(q, "client")
    c.close()
    return picked(held[0], "redelivered"), picked(Client().subscribe(q).receive(), "redelivered")


for text in "n = '7'", "n > 5 OR last = 'y'":

    @scenario(f"selector {text}")
    def selector(q, t, text=text):
        c = Client().subscribe(q, {"selector": text})
        c.send(q, "3", n="3")
        c.send(q, "7", n="7")
        return c.rest(q, n="7", last="y")


@scenario("priorities")
def priorities(q, t):
    c = Client()
    c.send(q, "low", priority=5)
    c.send(q, "high", priority=9)
    return remaining(q)


@scenario("expired message")
def expired(q, t):
    Client().send(q, "old", expires=1000)
    return remaining(q)


@scenario("duplicate ID")
def duplicate(q, t):
    Client().send(q, "1", "2", _AMQ_DUPL_ID="same")
    return remaining(q)


@scenario("topic")
def topic(q, t):
    Client().send(t, "early")
    a, b = Client().subscribe(t), Client().subscribe(t)
    a.send(t, "1")
    return a.rest(t), b.receive().body


@scenario("wildcard")
def wildcard(q, t):
    c = Client().subscribe(t + ".*")
    c.send(t + ".a", "1")
    return c.receive().headers["destination"] == t + ".a"


@scenario("no-local")
def no_local(q, t):
    c = Client().subscribe(t, {"no-local": "true"})
    c.send(t, "own")
    Client().send(t, "other")
    return c.receive().body


@scenario("durable subscription")
def durable(q, t):
    login, named = {"client-id": t[7:]}, {"durable-subscription-name": "d"}
    Client(headers=login).subscribe(t, named).close()
    Client().send(t, "kept")
    c = Client(headers=login).subscribe(t, named)
    kept = c.rest(t)
    c.call("UNSUBSCRIBE", {"id": "1", **named})
    c.send(t, "dropped")
    return kept, c.subscribe(t, named).rest(t)


@scenario("shared subscription")
def shared(q, t):
    Client().subscribe(t + "::" + t[7:] + "-workers").close()
    Client().send(t, "kept")
    return Client().subscribe(t + "::" + t[7:] + "-workers").rest(t)


@scenario("routing type header")
def routing_type(q, t):
    c, name = Client(), q[7:]
    c.send(name, "kept", **{"destination-type": "ANYCAST"})
    return c.subscribe(name, {"subscription-type": "ANYCAST"}).rest(name, **{"destination-type": "ANYCAST"})


@scenario("name without prefix")
def bare(q, t):
    Client().send(q[7:], "kept")
    return remaining(q[7:])


for number, (name, run) in enumerate(SCENARIOS.items()):
    try:
        result = run(f"/queue/pyq{number}", f"/topic/pyt{number}") or "ok, empty"
    except RefusedError:
        result = "ERROR"
    print(f"{name}: {result}", flush=True)
    while clients:
        clients.pop().conn.transport.disconnect_socket()
