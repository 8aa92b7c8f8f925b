"""Waiting for the agent on an asyncio event loop."""

from __future__ import annotations

import asyncio
import contextlib
import threading
from typing import Any, Callable, Literal, Optional, Sequence, TypeVar

from . import _lib, _operations
from ._calls import Lines, Offer
from ._locks import Losable
from ._operations import Operation
from ._retries import Retry
from ._version import VERSION_TIMEOUT, old_agent_error, suggests_old_agent
from ._waiting import TIMEOUT, Deadline, uninterrupted
from .errors import MusterError, Refused

T = TypeVar("T")


async def ask(
    client: Any,
    operation: Operation[T],
    timeout: Optional[float],
    check: Callable[[], None] = uninterrupted,
) -> T:
    """Sends a request and waits for the response. ``check`` is called regularly while the response
    is late, and raises to end the wait."""
    try:
        return await _exchange(client, operation, timeout, check)
    except MusterError as error:
        if not suggests_old_agent(operation, error):
            raise
        version = ""
        with contextlib.suppress(MusterError):
            version = await _exchange(client, _operations.version(), VERSION_TIMEOUT, check)
        if too_old := old_agent_error(_lib.text(_lib.lib.muster_client_socket(client)), version):
            raise too_old from error
        raise


async def _exchange(client: Any, operation: Operation[T], timeout: Optional[float], check: Callable[[], None]) -> T:
    # Avoid `asyncio.wait_for`: before Python 3.12, it loses a cancellation that coincides with the
    # response.
    deadline, socket = Deadline(timeout), _lib.text(_lib.lib.muster_client_socket(client))
    last: Optional[Refused] = None
    retry = Retry()
    while True:
        call = operation.begin(client, retry)
        if call is not None:
            try:
                return operation.answer(socket, await _await(socket, call, deadline, last, check))
            except Refused as refused:
                error = operation.refused(socket, refused)
                if error is not None:
                    raise error from None
                last, call = refused, None
                retry.fail(refused)
        check()
        await asyncio.sleep(min(retry.delay, deadline.left))
        deadline.check(socket, retry.error)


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
    await any_readable([descriptor], ready, timeout)


async def any_readable(
    descriptors: Sequence[int], ready: "asyncio.Future[None]", timeout: Optional[float]
) -> None:
    """Like ``readable``, for several descriptors."""
    loop = asyncio.get_running_loop()
    for descriptor in descriptors:
        loop.add_reader(descriptor, _finish, ready)
    timer = None if timeout is None else loop.call_later(timeout, _finish, ready)
    try:
        await ready
    finally:
        for descriptor in descriptors:
            loop.remove_reader(descriptor)
        if timer is not None:
            timer.cancel()


async def more(lines: Lines, deadline: Deadline, ready: "asyncio.Future[None]") -> None:
    """Waits until a line may be ready, ``ready`` is done, or the deadline passes."""
    descriptor = lines.descriptor
    if descriptor is None:
        await asyncio.wait([ready], timeout=min(lines.retry.delay, deadline.left))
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


class Lost(asyncio.Event):
    """An event that also checks the lease, so that it is set as soon as a suspended process resumes."""

    def __init__(self, lease: Losable) -> None:
        super().__init__()
        self._lease = lease

    def is_set(self) -> bool:
        return super().is_set() or self._lease.reason is not None

    async def wait(self) -> Literal[True]:
        return self.is_set() or await super().wait()


class Call(Offer):
    """Like ``muster.Call``, with coroutines."""

    async def begin(self) -> bool:
        """Marks the call as started. An inbox does this before it yields a call.

        Returns False if the caller is no longer waiting. Do not execute the call in that case.
        """
        if not self.has_begun and not self.is_over:
            with self.told():
                await ask(self.client, _operations.begin(self.number), TIMEOUT)
                self.has_begun = True
        return not self.is_over

    async def answer(self, body: _operations.Bytes = b"", status: int = 0) -> bool:
        """Sends the answer, of up to 64 KiB. ``status`` is 0 for success, or 1 to 255 for a
        failure.

        Returns False if the agent rejects the answer because the call is over. True does not prove
        that the caller received it: its deadline may have passed.
        """
        answering = _operations.answer(self.number, body, status)
        if not await self.begin():
            return False
        with self.told():
            # After a rejection, the request reports the reason.
            if not await self._answer_on_inbox(body, status):
                await ask(self.client, answering, TIMEOUT)
            self.is_answered = True
            self._finish()
        return self.is_answered

    async def _answer_on_inbox(self, body: _operations.Bytes, status: int) -> bool:
        lines, deadline = self._send_answer(body, status), Deadline(TIMEOUT)
        if lines is None:
            return False
        try:
            while True:
                await more(lines, deadline, asyncio.get_running_loop().create_future())
                if (is_accepted := self._take_receipt(lines)) is not None:
                    return is_accepted
                deadline.check(lines.socket)
        finally:
            lines.move_to([])
