"""What a type checker must infer for a user's program. mypy --strict also reports an ignore that is not needed."""

import sqlite3
from typing import Any, assert_type

import oncemq.sql.aio
import psycopg
import psycopg_pool
from oncemq import Message
from sqlalchemy.ext.asyncio import AsyncSession, async_sessionmaker


def bodies(client: oncemq.Client, unknown: Message) -> None:
    def handle(tx: oncemq.Transaction, order: Message[str]) -> None:
        assert_type(order.body, str)
        tx.send("receipts", Message(order.body.encode()))

    client.consume("orders", handle)
    assert_type(Message(b"x").body, bytes)
    assert_type(unknown.body, Any)
    assert_type(unknown.body_as(str), str)


def connections(inbox: oncemq.sql.Inbox, pool: psycopg_pool.ConnectionPool) -> None:
    def book(db: sqlite3.Connection, message: Message[str]) -> None:
        db.execute("INSERT INTO done VALUES (?)", [message.body])

    inbox.handler(lambda: sqlite3.connect("shop.db"), book)
    inbox.handler(pool.connection, lambda db, message: db.execute("SELECT 1"))
    inbox.handler(pool.connection, lambda db, message: db.flush())  # type: ignore[attr-defined]
    inbox.handler(pool.connection, book)  # type: ignore[misc]


def sessions(inbox: oncemq.sql.aio.Inbox, maker: async_sessionmaker[AsyncSession]) -> None:
    async def book(db: psycopg.AsyncConnection, message: Message) -> None:
        await db.execute("SELECT 1")

    inbox.handler(maker, lambda db, message: db.flush())
    inbox.handler(lambda: psycopg.AsyncConnection.connect(""), book)
    inbox.handler(maker, book)  # type: ignore[misc]
