"""A service on a database with another cluster's claim. test/guarantees/database has two real clusters."""

import oncemq
import pytest
from oncemq.sql import _outbox_claim
from oncemq.sql._database import Dialect
from test_service import done, on

HERE = _outbox_claim.HERE[Dialect.POSTGRES]
CLAIMS = "oncemq.inbox WHERE consumer = '#outbox'"


async def claimed(shop, place, id="outbox", **options):
    """Return a queue and a service. Its outbox has a message for that, and a claim of the cluster 42."""
    service, queue = shop.service(**options), shop.queue("sales")
    await shop.place(service, queue)
    shop.own.execute(f"INSERT INTO oncemq.inbox VALUES ('#outbox', '{id}', 42), ('#outbox', '{id}@42', {place})")
    return queue, service


async def refusal(service, text):
    """Return the statements that the start's error offers."""
    with pytest.MonkeyPatch.context() as patch, pytest.raises(oncemq.Error, match=text) as caught:
        patch.setattr("oncemq.sql._service.BROKER_WAIT", 600)
        await done(service.start())
    assert not isinstance(caught.value, oncemq.RetryLater)
    return [line.partition("run: ")[2] for line in str(caught.value).splitlines() if "run: " in line]


@on("url", long=["async-url", "django"])
async def test_it_takes_a_copy_once_its_messages_are_dropped(shop):
    queue, service = await claimed(shop, place=1)
    drop, _ = await refusal(service, "may also be the original")
    shop.own.execute(drop)
    await done(service.start())

    async def is_healthy():
        return (await done(service.health())).database

    await shop.until(is_healthy)
    await shop.place(service, queue)
    await shop.until(lambda: not shop.count("oncemq.outbox"))
    assert shop.cluster.depth(queue) == 1
    assert not shop.count(CLAIMS)  # a development node makes no claim of its own


@on("async-url", long=["url", "django"])
async def test_it_sends_the_messages_of_a_copy_when_told_to(shop):
    queue, service = await claimed(shop, place=1)
    _, send = await refusal(service, "unsent messages of another cluster")
    shop.own.execute(send)
    await done(service.start())
    await shop.until(lambda: shop.cluster.depth(queue) == 1)


@on("django", long=["url", "async-url"])
async def test_it_never_takes_the_original_even_after_that_has_restarted(shop):
    _, service = await claimed(shop, HERE, id="table:oncemq.events", outbox_table="oncemq.events")
    shop.own.execute("DELETE FROM oncemq.events")
    await refusal(service, "serves another cluster")
    shop.own.execute("UPDATE oncemq.inbox SET handled_at = 1 WHERE id LIKE '%@42'")
    await refusal(service, "serves another cluster")
    assert shop.count(CLAIMS) == 2
