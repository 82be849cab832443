"""Two workers and a relay for booking_services_test.go: promotions.py BROKER DATABASE.

The database's user is the service's name. On MySQL, the names sqlalchemy and django choose those libraries.
"""

import functools
import sys
import threading
from urllib.parse import urlsplit

import oncemq.sql
import psycopg
import pymysql
from oncemq import _channel

_channel.SILENCE = 120  # a silent node is only slow
url = urlsplit(sys.argv[2])
name = url.username
inbox = oncemq.sql.Inbox(name)
# The lock of NOTIFY lets only one commit of a server wait for its standby, and the service in Go takes it.
outbox = oncemq.sql.Outbox(table=f"{name}.outbox", notify=False)
driver = functools.partial(pymysql.connect, host=url.hostname, port=url.port, user=name, database=name, read_timeout=20)

if url.scheme == "postgres":
    connect = functools.partial(psycopg.connect, sys.argv[2])
elif name == "sqlalchemy":
    import sqlalchemy.orm

    connect = sqlalchemy.orm.sessionmaker(sqlalchemy.create_engine("mysql+pymysql://", creator=driver))
elif name == "django":
    import django.conf
    import django.db

    pymysql.install_as_MySQLdb()
    server = {"HOST": url.hostname, "PORT": url.port, "USER": name, "NAME": name, "OPTIONS": {"read_timeout": 20}}
    django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.mysql", **server}})

    django.setup()

    def connect():
        return django.db.connection
else:
    connect = driver


def book(db, order):
    if name == "sqlalchemy":
        receipt = db.scalar(sqlalchemy.func.book(order.body))
    else:
        with db.cursor() as cursor:
            cursor.execute("SELECT book(%s)", [order.body])
            [receipt] = cursor.fetchone()
    outbox.add(db, f"receipts.{name}", receipt)


first = connect()
inbox.create_table(first)
outbox.create_table(first)
first.close()

with oncemq.connect(sys.argv[1]) as client:
    threading.Thread(target=outbox.relay, args=[client, connect], daemon=True).start()
    client.consume(f"orders.{name}", inbox.handler(connect, book), concurrency=2)
