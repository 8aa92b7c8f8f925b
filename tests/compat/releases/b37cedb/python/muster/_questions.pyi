from __future__ import annotations
import json
from dataclasses import dataclass
from typing import Any, Callable, Dict, Generic, Iterable, Mapping, Optional, TypeVar
from urllib.parse import quote, urlencode
from . import _lib, errors, model
T = TypeVar('T')

@dataclass(frozen=True)
class Question(Generic[T]):
    method: str
    path: str
    read: Callable[[Any], T]
    body: Optional[str] = None
    content_type: Optional[str] = None
    is_known: bool = True

    def answer(self, socket: str, response: Any) -> T:
        ...

    def begin(self, client: Any) -> Any:
        ...

    def refused(self, socket: str, refused: errors.Refused) -> Optional[errors.MusterError]:
        ...

def silent(socket: str, timeout: Optional[float]) -> errors.Silent:
    ...

def _other_version(socket: str, reason: str) -> errors.VersionMismatch:
    ...

def _nothing(_: Any) -> None:
    ...

def _document(raw: Any) -> Dict[str, Any]:
    ...

def status() -> Question[Dict[str, Any]]:
    ...

def ring() -> Question[Dict[str, Any]]:
    ...

def members(state: Optional[str], tags: Optional[Mapping[str, str]], app: Optional[str], at_least: Optional[int], consistent: bool) -> Question[model.Members]:
    ...

def member(name: str) -> Question[model.Member]:
    ...

def evidence(name: str) -> Question[Dict[str, Any]]:
    ...

def coordinator(wait: Optional[float]) -> Question[model.Coordinator]:
    ...

def set_tag(key: str, value: str) -> Question[None]:
    ...

def remove_tag(key: str) -> Question[None]:
    ...

def join(seeds: Iterable[str]) -> Question[None]:
    ...

def leave() -> Question[None]:
    ...

def remove(name: str) -> Question[None]:
    ...

def anything(method: str, path: str, body: Any, content_type: Optional[str]) -> Question[Any]:
    ...
