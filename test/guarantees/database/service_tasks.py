"""Uses a service without a broker, for service_python_test.go: service_tasks.py TASK DATABASE."""

import asyncio
import contextlib
import sys

import oncemq.sql.aio
import sqlalchemy

task, url = sys.argv[1:]
NO_BROKER = "amqp://broker.invalid"


def psycopg():
    """Run a transaction that only reads."""
    with oncemq.sql.Service("shop", NO_BROKER, url, timeout=600).transaction():
        pass


def asyncpg():
    async def read():
        own = url.replace("postgres:", "postgresql+asyncpg:").partition("?")[0]
        async with oncemq.sql.aio.Service("shop", NO_BROKER, own, timeout=600).transaction():
            pass

    asyncio.run(read())


def check():
    """Commit a transaction, and lose the first half of another."""
    service = oncemq.sql.Service("shop", NO_BROKER, url)
    insert = sqlalchemy.text("INSERT INTO done VALUES (1)")
    with service.transaction() as db:
        db.execute(insert)
        service.send(db, "receipts", "paid")
    with contextlib.suppress(oncemq.sql.NoTransaction), service.transaction() as db:
        db.execute(insert)
        db.rollback()
        db.execute(insert)


def hidden_socket():
    """Name a driver that the service cannot interrupt."""
    hidden = url.replace("+pymysql", "+mariadbconnector")
    for accepts in (False, True):
        try:
            with oncemq.sql.Service("shop", NO_BROKER, hidden, accept_no_time_limit=accepts).transaction():
                print("accepted")
        except oncemq.Error as error:
            print(error)


def alembic():
    """Store a message in a service's outbox and in a separate one. Then apply Alembic's migration for no models."""
    from alembic.autogenerate import produce_migrations
    from alembic.migration import MigrationContext
    from alembic.operations import Operations

    service = oncemq.sql.Service("shop", NO_BROKER, url)
    with service.transaction() as db:
        service.send(db, "receipts", "paid")
    with sqlalchemy.create_engine(url.replace("postgres:", "postgresql+psycopg:")).connect() as db:
        oncemq.sql.Inbox("shop").create_table(db)
        oncemq.sql.Outbox().create_table(db)
        oncemq.sql.Outbox().add(db, "receipts", "paid")
        db.commit()
    with service.transaction() as db:
        context = MigrationContext.configure(db.connection())
        for step in produce_migrations(context, sqlalchemy.MetaData()).upgrade_ops.ops:
            for operation in getattr(step, "ops", [step]):
                Operations(context).invoke(operation)


globals()[task]()
