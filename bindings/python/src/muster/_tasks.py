"""Waiting for the agent on an asyncio event loop."""

from __future__ import annotations

import asyncio
import contextlib
import threading
from typing import Any, Callable, Optional, TypeVar

from . import _lib
from ._calls import Lines
from ._questions import Question
from ._waiting import RETRY_DELAY, Deadline, uninterrupted
from .errors import Refused

T = TypeVar("T")


async def ask(
    client: Any,
    question: Question[T],
    timeout: Optional[float],
    check: Callable[[], None] = uninterrupted,
) -> T:
    """Sends a request and waits for the response. ``check`` is called regularly while the response
    is late, and raises to end the wait."""
    # Avoid `asyncio.wait_for`: before Python 3.12, it loses a cancellation that coincides with the
    # response.
    deadline, socket = Deadline(timeout), _lib.text(_lib.lib.muster_client_socket(client))
    last: Optional[Refused] = None
    while True:
        call = question.begin(client)
        if call is not None:
            try:
                return question.answer(socket, await _await(socket, call, deadline, last, check))
            except Refused as refused:
                last = refused
                error = question.refused(socket, refused)
                if error is not None:
                    raise error from None
        deadline.check(socket, last)
        check()
        await asyncio.sleep(RETRY_DELAY)


async def _await(
    socket: str, call: Any, deadline: Deadline, last: Optional[Refused], check: Callable[[], None]
) -> Any:
    descriptor = int(_lib.lib.muster_call_fd(call))
    while True:
        # Wait before reading, so that each request yields to other tasks even if the response is
        # ready.
        ready = asyncio.get_running_loop().create_future()
        await readable(descriptor, ready, min(deadline.left, _lib.CHECK_INTERVAL))
        _, response = _lib.try_for_handle("muster_response", _lib.lib.muster_call_take, call)
        if response is not None:
            return response
        deadline.check(socket, last)
        check()


def wake(waiting: "Optional[asyncio.Future[None]]") -> None:
    """Wakes the task that waits for this future, if there is one. Any thread may call it."""
    if waiting is not None:
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            waiting.get_loop().call_soon_threadsafe(_finish, waiting)


def _finish(waiting: "asyncio.Future[None]") -> None:
    if not waiting.done():
        waiting.set_result(None)


async def readable(
    descriptor: int, ready: "asyncio.Future[None]", timeout: Optional[float] = None
) -> None:
    """Waits until the descriptor is readable, ``ready`` is done, or the timeout expires."""
    loop = asyncio.get_running_loop()
    loop.add_reader(descriptor, _finish, ready)
    timer = None if timeout is None else loop.call_later(timeout, _finish, ready)
    try:
        await ready
    finally:
        loop.remove_reader(descriptor)
        if timer is not None:
            timer.cancel()


async def more(lines: Lines, deadline: Deadline, ready: "asyncio.Future[None]") -> None:
    """Waits until a line may be ready, ``ready`` is done, or the deadline passes."""
    descriptor = lines.descriptor
    if descriptor is None:
        await asyncio.wait([ready], timeout=min(RETRY_DELAY, deadline.left))
    else:
        await readable(descriptor, ready, deadline.left)


async def in_thread(call: Callable[[], T]) -> T:
    """Runs a blocking call in a daemon thread, which is abandoned if the task is cancelled.

    The loop's executor is not used, because `asyncio.run` waits for its threads before it returns.
    """
    loop = asyncio.get_running_loop()
    done: "asyncio.Future[T]" = loop.create_future()

    def finish(made: "list[T]", error: Optional[BaseException]) -> None:
        if done.done():
            return
        if error is None:
            done.set_result(made[0])
        else:
            done.set_exception(error)

    def run() -> None:
        made: "list[T]" = []
        failed: Optional[BaseException] = None
        try:
            made.append(call())
        except BaseException as error:  # Raised again in the waiting task.
            failed = error
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            loop.call_soon_threadsafe(finish, made, failed)

    threading.Thread(target=run, name="muster-waits", daemon=True).start()
    return await done
