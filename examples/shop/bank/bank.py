"""An unreliable bank. POST charges once for each Idempotency-Key, and GET lists the cents of all charges."""

import json
import os
import random
import threading
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

OUTAGES = 0.05  # the share of calls that fail before the charge
LOST_ANSWERS = 0.05  # the share of answers that are lost after it

charges: dict[str, int] = {}
lock = threading.Lock()


class Bank(BaseHTTPRequestHandler):
    """Answers one request."""

    def do_POST(self) -> None:
        """Charge a card."""
        charge = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if random.random() < OUTAGES:
            self.answer(HTTPStatus.SERVICE_UNAVAILABLE)
            return
        with lock:
            charges.setdefault(self.headers["Idempotency-Key"], charge["cents"])
        if random.random() >= LOST_ANSWERS:
            self.answer(HTTPStatus.CREATED)

    def do_GET(self) -> None:
        """List the charges."""
        with lock:
            ledger = json.dumps(charges)
        self.answer(HTTPStatus.OK, ledger.encode())

    def answer(self, status: HTTPStatus, body: bytes = b"{}") -> None:
        """Send a status and its JSON, without a line in the log."""
        self.send_response_only(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    ThreadingHTTPServer.request_queue_size = 128
    ThreadingHTTPServer(("127.0.0.1", int(os.environ["BANK_PORT"])), Bank).serve_forever()
