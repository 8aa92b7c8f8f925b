from __future__ import annotations
import contextlib
import json
import math
import os
import threading
from functools import partial
from importlib import import_module
from typing import Any, Callable, Iterable, List, Optional, Tuple, TypeVar
from . import errors
_native = import_module('muster._native')
ffi: Any = _native.ffi
lib: Any = _native.lib
T = TypeVar('T')
OK, AGAIN, TIMEOUT, INTERRUPTED, ENDED = range(5)
CHECK_INTERVAL = 0.1

class HoldingGil:

    def __getattr__(self, name: str) -> Any:
        ...

def _holding_gil(function: Any) -> Callable[..., Any]:
    ...

def text(pointer: Any) -> str:
    ...

def c_string(value: Optional[str]) -> Any:
    ...

def c_name(kind: str, name: object) -> Any:
    ...

def string_of(value: object) -> str:
    ...

def seconds(timeout: Optional[float]) -> Optional[float]:
    ...

def milliseconds(timeout: Optional[float]) -> int:
    ...

def exception_for(status: int, error: Any) -> errors.MusterError:
    ...

def call_for_status(function: Any, *arguments: Any) -> int:
    ...

def try_for_handle(kind: str, function: Any, *arguments: Any, library: Any=lib) -> Tuple[int, Any]:
    ...

def call_for_handle(kind: str, function: Any, *arguments: Any) -> Any:
    ...

def options(values: 'Iterable[Tuple[str, str | int | None]]') -> Any:
    ...

class Owned:

    def __init__(self, what: str, handle: Any) -> None:
        ...

    @property
    def is_open(self) -> bool:
        ...

    def use(self) -> Any:
        ...

    def close(self) -> None:
        ...

def interruptibly(call: Callable[[], T], check: Optional[Callable[[], None]]=None) -> T:
    ...

def open_client(socket: Optional[str], timeout: Optional[float]) -> Any:
    ...

def with_reuse(client: Any) -> Any:
    ...

def bytes_of(response: Any, library: Any=lib) -> bytes:
    ...

def header_of(response: Any, name: str) -> Optional[str]:
    ...

def body_of(response: Any, library: Any=lib) -> Any:
    ...

def path_of(socket: 'Optional[str | bytes | os.PathLike[Any]]') -> Optional[str]:
    ...

def types_of(types: 'Optional[str | Iterable[str]]') -> Any:
    ...
