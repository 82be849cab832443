"""Runs the Python code of docs/reference/inbox-outbox.md on $DATABASE_URL: around_databases_page.py URLS CODE"""

import os
import sys
import types
from concurrent.futures import ThreadPoolExecutor

import django.conf
import oncemq
from django.db import connection, models
from psycopg.conninfo import conninfo_to_dict

urls, code = sys.argv[1:]
options = conninfo_to_dict(os.environ["DATABASE_URL"])
database = {"ENGINE": "django.db.backends.postgresql", "NAME": options.pop("dbname"), "OPTIONS": options}
django.conf.settings.configure(DATABASES={"default": database})
django.setup()


def model(name, table):
    connection.cursor().execute(f"CREATE TABLE {table} (item TEXT)")
    meta = type("Meta", (), {"app_label": "shop", "db_table": table})
    return type(name, (models.Model,), {"item": models.TextField(primary_key=True), "Meta": meta, "__module__": "shop"})


def ship(worker):
    with ThreadPoolExecutor() as pool, oncemq.connect(urls) as client, client.transaction() as tx:
        pool.submit(page["run_relay"], client)
        pool.submit(page[worker], client)
        print("shipped", tx.receive("shipping", timeout=60).body)


shop = types.SimpleNamespace(Order=model("Order", "orders"), Sale=model("Sale", "sales"))
sys.modules["shop.models"] = shop
page = {}
exec(code, page)
ship("run_worker")
page["place_order"]("figs")
ship("run_django_worker")
print("sold", *shop.Sale.objects.values_list("item", flat=True))
