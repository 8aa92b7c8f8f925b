"""Interrupts the library at a chosen point: while it sleeps, or wherever a signal handler can run."""

from __future__ import annotations

import contextlib
import dis
import gc
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import FrameType
from typing import Any, Callable, Iterator, Optional

import pytest

import muster
from testbed.agent import Agent
from testbed.wait import eventually

PACKAGE = str(Path(muster.__file__).parent)

#: The timeout of a wait that must be interrupted, in seconds.
LONG = 60


@contextlib.contextmanager
def without_collections() -> Iterator[None]:
    gc.disable()
    try:
        yield
    finally:
        gc.enable()


# Python 3.11 allocates an object for each frame that is inspected, which can start a collection. If a
# finalizer then releases the GIL, the other thread leaves the frame, and the interpreter crashes.
@without_collections()
def is_waiting(thread: threading.Thread) -> bool:
    """Whether the thread sleeps in a blocking call of the library."""
    frame = sys._current_frames().get(thread.ident or 0)
    if frame is None or frame.f_code.co_name != "wait":
        return False
    # The library's own sleeps call a function of `threading`, or the kernel.
    while frame is not None and frame.f_code.co_filename == threading.__file__ and frame.f_code.co_name == "wait":
        frame = frame.f_back
    state = Path(f"/proc/self/task/{thread.native_id}/stat").read_text().rpartition(") ")[2][0]
    return frame is not None and frame.f_code.co_filename.startswith(PACKAGE) and state == "S"


@contextlib.contextmanager
def ctrl_c(
    agent: Optional[Agent] = None, once: Callable[[], Any] = lambda: True
) -> Iterator[pytest.ExceptionInfo[KeyboardInterrupt]]:
    """Sends SIGINT when `once` holds and the block is waiting, and requires that to end the wait.

    Another thread receives the signal, so the kernel does not wake the main thread. A signal that
    arrives just before a wait has the same effect. The agent is suspended meanwhile, because its
    keepalive lines would also wake the waiter.
    """
    ended = threading.Event()

    def press() -> None:
        eventually(lambda: once() and is_waiting(threading.main_thread()))
        with agent.paused() if agent else contextlib.nullcontext():
            eventually(lambda: is_waiting(threading.main_thread()))
            signal.raise_signal(signal.SIGINT)
            # After a longer silence, an event stream wakes up to reconnect.
            eventually(ended.is_set, "the end of the wait after Ctrl-C", timeout=20)

    with ThreadPoolExecutor(1) as pool:
        pressing = pool.submit(press)
        try:
            with pytest.raises(KeyboardInterrupt) as interrupted:
                yield interrupted
            ended.set()
        finally:
            pressing.result()


class Interrupt(Exception):
    """What a signal handler raises."""


# A collection would run the finalizers of unrelated objects.
@without_collections()
def is_interrupted(point: int, action: Callable[[], Any]) -> bool:
    """Runs `action`, and raises `Interrupt` in the functions that it calls, at the point with this
    number. Returns False if they have fewer points.

    The points are those at which CPython 3.10 and later can run a signal handler: the start of a
    function, the end of a call, and a backward jump.
    """
    left, outer = point, sys._getframe()

    def pass_point() -> None:
        nonlocal left
        left -= 1
        if left == -1:
            raise Interrupt

    def on_call(frame: FrameType, *_: Any) -> Optional[Callable[..., Any]]:
        if frame.f_back is outer or frame.f_code.co_name == "__del__":
            return None
        previous, follows_call = -1, True

        def on_step(frame: FrameType, event: str, _: Any) -> Callable[..., Any]:
            nonlocal previous, follows_call
            if event == "exception":
                previous, follows_call = -1, False
            elif event == "opcode":
                if follows_call or frame.f_lasti < previous:
                    pass_point()
                previous = frame.f_lasti
                follows_call = dis.opname[frame.f_code.co_code[previous]].startswith("CALL")
            return on_step

        frame.f_trace_opcodes = True
        return on_step

    # Python 3.12 reports opcodes only if a frame has asked for them before `settrace`.
    outer.f_trace_opcodes = True
    sys.settrace(on_call)
    try:
        action()
    except Interrupt:
        return True
    finally:
        sys.settrace(None)
    assert left >= 0, "the library has swallowed the exception"
    return False
