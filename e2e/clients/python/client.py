"""What the Python programs do with a connection. ../README.md describes their arguments and their output."""

import pathlib
import sys
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass


@dataclass
class Session:
    """A connection of one driver."""

    query: Callable[[str], Sequence[object]]
    """Runs a statement in a transaction of its own, and returns the first row."""
    listen: Callable[[], Callable[[], object]] | None = None
    """Runs `LISTEN wake`, and returns a function that waits for the next notification."""


Connect = Callable[[], AbstractContextManager[Session]]


def read_key(name: str) -> str:
    return pathlib.Path(sys.argv[1], name).read_text()


def report(kind: str, outcome: str, detail: object) -> None:
    sys.stdout.write(f"{kind} {time.time():.3f} {outcome} {' '.join(str(detail).split())}\n")
    sys.stdout.flush()


def prepare_pause(kind: str, session: Session) -> Callable[[], object]:
    if kind == "idle":
        return lambda: time.sleep(2)
    if kind == "busy":
        return lambda: session.query("select pg_sleep(3600)::text")
    if kind == "listening" and session.listen:
        return session.listen()
    raise ValueError(f"this driver has no client of the kind {kind}")


def keep_writing(kind: str, connect: Connect) -> None:
    while True:
        has_written = False
        try:
            with connect() as session:
                pause = prepare_pause(kind, session)
                while True:
                    report(kind, "wrote", session.query("select write()")[0])
                    has_written = True
                    pause()
        except Exception as error:  # noqa: BLE001  (each driver has its own errors)
            report(kind, "failed", repr(error))
        if not has_written:
            time.sleep(0.1)


def run(version: str, connect: Connect) -> None:
    if kinds := sys.argv[2:]:
        threads = [threading.Thread(target=keep_writing, args=(kind, connect)) for kind in kinds]
        for thread in threads:
            thread.start()
        # Once the main thread has ended, asyncio can no longer look up names.
        for thread in threads:
            thread.join()
    else:
        print(version)
        with connect() as session:
            print(*session.query("select current_user, current_database()"), sep="\n")
