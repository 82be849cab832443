"""Does what service.js does."""

import sys

import oncemq

with oncemq.connect(sys.argv[1], timeout=120) as client:
    client.consume(sys.argv[2], lambda tx, request: tx.reply(request, "answer"), concurrency=int(sys.argv[3]))
