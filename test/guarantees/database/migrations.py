"""Lets Alembic and Django migrate a database that has our tables: migrations.py SQLITE_FILE CODE_OF_THE_PAGE."""

import sqlite3
import sys

import django
import oncemq.sql
import sqlalchemy
from alembic.autogenerate import produce_migrations
from alembic.migration import MigrationContext
from alembic.operations import Operations
from django.conf import settings
from django.core.management import call_command

path, code = sys.argv[1:]
db = sqlite3.connect(path)
outbox = oncemq.sql.Outbox()
outbox.create_table(db)
oncemq.sql.Inbox("billing").create_table(db)
with db:
    outbox.add(db, "receipts", "paid")


def tables():
    return {name for (name,) in db.execute("SELECT name FROM sqlite_master WHERE type = 'table'")}


def run_alembic(**options):
    models = sqlalchemy.MetaData()
    sqlalchemy.Table("payments", models, sqlalchemy.Column("cents", sqlalchemy.Integer))
    with sqlalchemy.create_engine(f"sqlite:///{path}").begin() as connection:
        context = MigrationContext.configure(connection, opts=options)
        for step in produce_migrations(context, models).upgrade_ops.ops:
            for operation in getattr(step, "ops", [step]):
                Operations(context).invoke(operation)


page = {}
exec(code, page)
run_alembic(include_name=page["include_name"])
assert tables() >= {"payments", "oncemq_inbox", "oncemq_outbox"}, tables()

database = {"ENGINE": "django.db.backends.sqlite3", "NAME": path}
settings.configure(DATABASES={"default": database}, INSTALLED_APPS=["django.contrib.contenttypes"])
django.setup()
call_command("makemigrations", check=True)  # it exits if it would write one
call_command("migrate")
assert outbox.status(db).rows == 1

run_alembic()
assert "oncemq_outbox" not in tables(), "the page's function is no longer needed"
