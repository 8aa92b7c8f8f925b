from __future__ import annotations
from typing import Any, Generator, NamedTuple, Optional
from urllib.parse import parse_qsl, urlsplit
from . import _lib, model
from .errors import UsageError
_quick = _lib.HoldingGil()

class Ownership:

    def __init__(self, handle: Any) -> None:
        ...

    @property
    def reason(self) -> Optional[str]:
        ...

    def note_progress(self) -> None:
        ...

    def fail(self, detail: str) -> None:
        ...

    def release(self) -> None:
        ...

class Change(NamedTuple):
    number: int
    token: int
    ownership: Optional[Ownership]

class Membership:

    def __init__(self, client: Any, group: str, path: str, progress_ms: Optional[int]) -> None:
        ...

    @property
    def name(self) -> Optional[str]:
        ...

    @property
    def session(self) -> Optional[str]:
        ...

    def next_change(self) -> Optional[Change]:
        ...

    def notices(self) -> 'Generator[model.Json | str, None, None]':
        ...

    def leave(self) -> None:
        ...

    def close(self) -> None:
        ...

    def _take(self, function: Any) -> Any:
        ...
