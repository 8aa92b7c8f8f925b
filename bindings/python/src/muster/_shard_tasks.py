"""A shard worker that runs an asyncio task for each shard."""

from __future__ import annotations

import asyncio
import contextlib
from types import TracebackType
from typing import Any, Awaitable, Callable, Coroutine, Mapping, Optional, Set, Type

from . import _lib, _operations
from ._membership import JoinRequest, Ownership
from ._shards import BaseWorker, OwnedShard, Slot
from ._tasks import Call, Lost, any_readable
from .errors import MusterError, UsageError, WrongUse


class Shard(OwnedShard):
    """Like ``muster.Shard``, with an asyncio event."""

    stop: asyncio.Event


Work = Callable[[Shard], Awaitable[object]]
Handler = Callable[[Shard, Call], Awaitable[Optional[_operations.Bytes]]]


class Worker(BaseWorker[Shard, Call]):
    """Like ``muster.Worker``. It joins the group at the start of the ``async with`` block, and
    leaves it at the end."""

    def __init__(
        self,
        client: Any,
        request: JoinRequest,
        work: Work,
        answers: Mapping[str, Handler],
        check: Callable[[], None],
    ) -> None:
        for function in work, *answers.values():
            if not callable(function):
                raise UsageError(f"{function!r} is not callable: pass a coroutine function")
        super().__init__(client, request, answers, Call)
        self._work, self._check = work, check
        self._runner: Optional[asyncio.Task[None]] = None
        self._tasks: Set[asyncio.Task[None]] = set()

    async def __aenter__(self) -> "Worker":
        if self._runner is not None:
            raise WrongUse("a worker cannot be reused: call `join_shards` for each `async with`")
        self._check()
        accepted: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        runner = self._runner = asyncio.create_task(self._run(accepted))
        try:
            while not accepted.done() and not runner.done():
                await asyncio.wait([accepted], timeout=_lib.CHECK_INTERVAL)
                self._check()
        except BaseException:
            await self.close()
            raise
        if self.name is None:
            await self.wait()
        return self

    async def __aexit__(
        self,
        kind: Optional[Type[BaseException]],
        error: Optional[BaseException],
        trace: Optional[TracebackType],
    ) -> None:
        await self.close()

    async def wait(self) -> None:
        """Waits until the worker has left and all its work has ended. Raises the error that ended
        the worker, if there was one."""
        self._check_process()
        if self._runner is None:
            raise WrongUse("this worker has not joined its group: use it in `async with`")
        if asyncio.current_task() in self._tasks:
            raise WrongUse("work cannot wait for its own worker: call `leave` instead")
        await asyncio.shield(self._runner)
        self._raise_error()

    async def close(self) -> None:
        """Leaves the group, as ``muster.Worker.close`` does. Cancelling this cancels the work."""
        if self._is_inherited:
            return
        self.leave()
        try:
            await self.wait()
        except asyncio.CancelledError:
            self._cancel_work()
            raise

    async def _run(self, accepted: "asyncio.Future[None]") -> None:
        while True:
            self._step()
            if (self.name is not None or self._is_over) and not accepted.done():
                accepted.set_result(None)
            if self._is_over:
                return
            descriptors, deadline = self._awaited()
            try:
                await any_readable(descriptors, accepted.get_loop().create_future(), deadline.left)
            except asyncio.CancelledError:
                # `asyncio.run` cancels all tasks. The request must stay open while work is running.
                self.leave()

    def _cancel_work(self) -> None:
        for task in self._tasks:
            task.cancel()

    def _new_shard(self, number: int, token: int, ownership: Ownership) -> Shard:
        shard = Shard(self.group, number, token, ownership)
        shard.stop = Lost(ownership)
        return shard

    def _start_work(self, slot: Slot[Shard]) -> None:
        self._spawn(slot, True, self._run_work(slot.shard))

    def _start_handler(self, slot: Slot[Shard], call: Call) -> None:
        self._spawn(slot, False, self._answer(slot.shard, call))

    def _spawn(self, slot: Slot[Shard], is_work: bool, code: Coroutine[Any, Any, None]) -> None:
        def on_done(task: "asyncio.Task[None]") -> None:
            self._tasks.discard(task)
            self._report(slot, is_work, None if task.cancelled() else task.exception())

        task = asyncio.create_task(code, name=f"muster-shard-{self.group}-{slot.shard.number}")
        self._tasks.add(task)
        task.add_done_callback(on_done)

    async def _run_work(self, shard: Shard) -> None:
        await self._work(shard)

    async def _answer(self, shard: Shard, call: Call) -> None:
        try:
            if await call.begin():
                answer = await self._answers[call.topic](shard, call)
                await call.answer(b"" if answer is None else answer)
        except Exception as error:
            if call.has_begun:
                with contextlib.suppress(MusterError):
                    await call.answer(_operations.failure_answer(error), 1)
            raise
        finally:
            call.abandon()
