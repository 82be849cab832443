"""Telling a repeated SQL transaction from one that adds a further part of a received message.

Both add other content under the same ID. The repeat may have that ID, and the broker would skip the part.
"""

from .._delivery import Row
from .._identity import loose_part
from ._database import Database, Dialect

_SERVER = "CAST(extract(epoch FROM pg_postmaster_start_time()) AS BIGINT)"  # another has other transaction IDs


async def replace_rivals(database: Database, row: Row) -> None:
    """Raise unless all rows with the ID of row and other content were rolled back. Call it before the insert."""
    for rival in row.rivals():
        if not await _is_rolled_back(database, rival):
            raise loose_part()
        rival.forget()
    if database.dialect is Dialect.POSTGRES:
        row.stored = tuple((await database.execute(f"SELECT {_SERVER} AS server, txid_current()")).rows[0])


async def _is_rolled_back(database: Database, row: Row) -> bool:
    """Only PostgreSQL can tell.

    A row that is merely gone may have been relayed. Another attempt could then begin with the next part, and lose it.
    """
    if not isinstance(row.stored, tuple) or database.dialect is not Dialect.POSTGRES:
        return False
    query = f"SELECT CASE WHEN {_SERVER} = ? THEN txid_status(?) END"
    return bool((await database.execute(query, *row.stored)).rows[0][0] == "aborted")
