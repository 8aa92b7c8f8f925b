from __future__ import annotations
import asyncio
from types import TracebackType
from typing import Any, AsyncIterator, Dict, Iterable, Mapping, Optional, Type, TypeVar
from . import _lib, _questions, model
from ._client import LONG_PATIENCE, PATIENCE, REST, App, Path
from ._client import Events as BlockingEvents
from ._questions import Question
from .errors import Refused, WrongUse
T = TypeVar('T')
AT_ONCE = 64

class Client:

    def __init__(self, socket: Optional[Path]=None) -> None:
        ...

    @property
    def socket(self) -> str:
        ...

    async def members(self, *, state: Optional[str]=None, tags: Optional[Mapping[str, str]]=None, app: Optional[str]=None, at_least: Optional[int]=None, consistent: bool=False, timeout: Optional[float]=PATIENCE) -> model.Members:
        ...

    async def member(self, name: str, *, timeout: Optional[float]=PATIENCE) -> model.Member:
        ...

    async def coordinator(self, *, wait: Optional[float]=None, timeout: Optional[float]=PATIENCE) -> model.Coordinator:
        ...

    async def status(self, *, timeout: Optional[float]=PATIENCE) -> Dict[str, Any]:
        ...

    async def ring(self, *, timeout: Optional[float]=PATIENCE) -> Dict[str, Any]:
        ...

    async def evidence(self, name: str, *, timeout: Optional[float]=PATIENCE) -> Dict[str, Any]:
        ...

    async def set_tag(self, key: str, value: str, *, timeout: Optional[float]=PATIENCE) -> None:
        ...

    async def remove_tag(self, key: str, *, timeout: Optional[float]=PATIENCE) -> None:
        ...

    async def join(self, *seeds: str, timeout: Optional[float]=PATIENCE) -> None:
        ...

    async def leave(self, *, timeout: Optional[float]=LONG_PATIENCE) -> None:
        ...

    async def remove(self, name: str, *, timeout: Optional[float]=LONG_PATIENCE) -> None:
        ...

    async def attach(self, app: str, *, timeout: Optional[float]=PATIENCE) -> App:
        ...

    async def request(self, method: str, path: str, body: Any=None, *, content_type: Optional[str]=None, timeout: Optional[float]=PATIENCE) -> Any:
        ...

    def watch(self, *, since: Optional[str]=None, types: 'Optional[str | Iterable[str]]'=None) -> 'Events':
        ...

    async def __aenter__(self) -> 'Client':
        ...

    async def __aexit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]) -> None:
        ...

    async def _ask(self, question: Question[T], timeout: Optional[float]) -> T:
        ...

    async def _answer(self, question: Question[T]) -> T:
        ...

    async def _await(self, call: Any) -> Any:
        ...

class Events:

    def __init__(self, events: BlockingEvents) -> None:
        ...

    async def next(self) -> model.Event:
        ...

    @property
    def cursor(self) -> Optional[str]:
        ...

    @property
    def is_connected(self) -> bool:
        ...

    def close(self) -> None:
        ...

    def __aiter__(self) -> AsyncIterator[model.Event]:
        ...

    async def __anext__(self) -> model.Event:
        ...

    async def __aenter__(self) -> 'Events':
        ...

    async def __aexit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]) -> None:
        ...

async def readable(descriptor: int, ready: 'asyncio.Future[None]') -> None:
    ...
