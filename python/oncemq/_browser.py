"""Reading a queue without consuming it, for both interfaces."""

from ._core import ClientCore
from ._message import Message
from ._pool import BorrowedSession, Job, log
from ._sections import decode
from ._source import Source
from ._values import MALFORMED

_PAGE = 100  # messages


class Browser:
    """One pass over a queue."""

    def __init__(self, client: ClientCore, address: str, selector: str | None) -> None:
        self._source = Source(address, selector, browse=True)
        self._timeout = client.timeout
        self._datetimes = client.pool.settings.datetimes
        self._borrowed = BorrowedSession(client.pool)
        self._seen: set[bytes] = set()  # after a failover, the broker starts again from the head

    async def next_page(self) -> list[Message]:
        """Return the next messages, or none at the end."""
        try:
            while found := await self._borrowed.run(self._fetch):
                fresh = [self._decode(key, sections) for key, sections in found.items() if key not in self._seen]
                self._seen.update(found)
                if page := [message for message in fresh if message]:
                    return page
        except BaseException:
            await self._borrowed.end()
            raise
        await self._borrowed.end()
        return []

    async def _fetch(self, job: Job) -> dict[bytes, bytes]:
        source = self._source
        limit = job.deadline(self._timeout)
        return await job.session.run(lambda each: each.browse(source, _PAGE, limit), limit)

    def _decode(self, key: bytes, sections: bytes) -> Message | None:
        try:
            return decode(sections, self._source.address, self._datetimes, key)
        except MALFORMED as error:
            log.error("browsing skips a message of %r that Python cannot decode: %s", self._source.address, error)
            return None
