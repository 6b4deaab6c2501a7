"""asyncpg alone with `uri`."""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import asyncpg

from client import Session, read_key, run


@contextmanager
def connect() -> Iterator[Session]:
    with asyncio.Runner() as runner:
        connection = runner.run(asyncpg.connect(read_key("uri")))

        def listen() -> Callable[[], object]:
            # The end of the connection wakes the client too, whose next statement then fails.
            events: asyncio.Queue[object] = asyncio.Queue()
            connection.add_termination_listener(events.put_nowait)
            runner.run(connection.add_listener("wake", lambda *event: events.put_nowait(event)))
            return lambda: runner.run(events.get())

        try:
            yield Session(lambda sql: runner.run(connection.fetchrow(sql)), listen)
        finally:
            runner.run(connection.close())


run(asyncpg.__version__, connect)
