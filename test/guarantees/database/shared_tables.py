"""The Python half of TestPythonSharesItsTablesWithGo: shared_tables.py BROKER DRIVER DATABASE. Each line is a step."""

import contextlib
import importlib
import sys
import threading
from urllib.parse import parse_qsl, urlsplit

import oncemq.sql

urls, driver, where = sys.argv[1:]


def connect():
    module = importlib.import_module({"pgx": "psycopg2", "mysql": "pymysql", "sqlite": "sqlite3"}[driver])
    if driver != "mysql":
        return module.connect(where)
    url = urlsplit(where)
    return module.connect(database=url.path[1:], **dict(parse_qsl(url.query)))


db = connect()
client = oncemq.connect(urls)
inbox = oncemq.sql.Inbox("both")
outbox = oncemq.sql.Outbox()
inbox.create_table(db)
outbox.create_table(db)
for line in sys.stdin:
    match line.split():
        case ["handle"]:
            for message in client.browse("in"):
                inbox.handle(db, message, lambda db, message: db.cursor().execute("INSERT INTO done VALUES (1)"))
        case ["book"]:
            for message in client.browse("off"):
                with contextlib.suppress(oncemq.Reject):
                    inbox.handle(db, message, lambda db, message: db.cursor().execute("INSERT INTO done VALUES (1)"))
        case ["add"]:
            outbox.add(db, "out", oncemq.Message("from Python", group_id="ü"))
        case ["commit"]:
            db.commit()
        case ["relay"]:
            threading.Thread(target=outbox.relay, args=[client, connect], daemon=True).start()
    print(line, end="", flush=True)
