"""SQLAlchemy on asyncpg with `asyncpg-uri`."""

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import sqlalchemy
from sqlalchemy.ext.asyncio import create_async_engine

from client import Session, read_key, run


@contextmanager
def connect() -> Iterator[Session]:
    engine = create_async_engine(read_key("asyncpg-uri"))

    async def query(sql: str) -> Sequence[object]:
        async with engine.begin() as connection:
            return tuple((await connection.execute(sqlalchemy.text(sql))).one())

    with asyncio.Runner() as runner:
        try:
            yield Session(lambda sql: runner.run(query(sql)))
        finally:
            runner.run(engine.dispose())


run(sqlalchemy.__version__, connect)
