"""The asyncio tasks that may still answer a call."""

from __future__ import annotations

import asyncio
import contextvars
import gc
import weakref
from typing import Any, List, Set, Tuple

from ._calls import Offer

#: The calls during whose handling a task was started. A new task inherits the value.
_STARTED_FOR: "contextvars.ContextVar[Tuple[Handlers, ...]]" = contextvars.ContextVar(
    "muster_calls", default=()
)


class Handlers:
    """Keeps a call open for the tasks that its receiver starts, and for their descendants.

    Garbage collection alone cannot detect an unanswered call: the loop variable refers to it until
    the next call arrives, and so does the traceback of a failed task.
    """

    def __init__(self, call: Offer) -> None:
        """Must be called in the task that receives the call."""
        self._claim = weakref.ref(call.claim)
        self._loop = asyncio.get_running_loop()
        # Holds the receiving task, unless that has been freed.
        self._receiver = weakref.WeakSet(_current_task())
        self._earlier = weakref.WeakSet(asyncio.all_tasks())
        self._running: Set[asyncio.Task[Any]] = set()
        self._is_taken_over = False
        # A consumer of several inboxes may have received a call from each.
        others = [other for other in _STARTED_FOR.get() if not other._is_taken_over]
        _STARTED_FOR.set((*others, self))

    def take_over(self) -> None:
        """Called when the inbox moves on. From then on, only the tasks keep the call open."""
        self._is_taken_over = True
        claim = self._claim()
        if claim is not None and claim.is_open and not claim.is_deferred:
            self._follow(self._started())
            if self._running:
                claim.hold()
        self._earlier.clear()

    def _started(self) -> Set[asyncio.Task[Any]]:
        if any(not task.done() for task in self._receiver):
            return self._descendants()
        # A short-lived task received the call for the consumer, as in `wait_for(inbox.next(), 1)`
        # before Python 3.12. The consumer's context was not marked, so any new task may be a handler.
        return asyncio.all_tasks(self._loop).difference(self._earlier, _current_task())

    def _descendants(self) -> Set[asyncio.Task[Any]]:
        tasks = asyncio.all_tasks(self._loop).difference(self._receiver)
        return {task for task in tasks if self in _context(task).get(_STARTED_FOR, ())}

    def _follow(self, tasks: Set[asyncio.Task[Any]]) -> None:
        self._running = tasks
        for task in tasks:
            task.add_done_callback(self._on_done)

    def _on_done(self, task: asyncio.Task[Any]) -> None:
        self._running.discard(task)
        claim = self._claim()
        if self._running or claim is None or not claim.is_open or claim.is_deferred:
            return
        self._follow(self._descendants())
        if not self._running:
            claim.release()


def _current_task() -> List[asyncio.Task[Any]]:
    """The running task, if there is one."""
    try:
        task = asyncio.current_task()
    except RuntimeError:  # No loop runs in this thread.
        return []
    return [] if task is None else [task]


def _context(task: asyncio.Task[Any]) -> contextvars.Context:
    """The context of a task. Before Python 3.12, only the garbage collector exposes it."""
    if (get_context := getattr(task, "get_context", None)) is not None:
        found = [get_context()]
    else:
        found = [getattr(task, "_context", None), *gc.get_referents(task)]
    contexts = (one for one in found if isinstance(one, contextvars.Context))
    return next(contexts, contextvars.Context())
