from __future__ import annotations
import json
import math
from dataclasses import dataclass
from typing import Any, Dict, Iterable, List, Mapping, Optional, Tuple, cast
from urllib.parse import quote, urlencode
from . import model
from ._operations import Operation, part
from .errors import UsageError
DEFAULT_WAIT = 30.0

def registration(port: Optional[int], service: Optional[str], address: Optional[str], tags: Optional[Iterable[str]], meta: Optional[Mapping[str, str]], check: 'Optional[str | model.Check]', checks: 'Optional[Iterable[str | model.Check]]'=None) -> Optional[str]:
    ...

@dataclass(frozen=True)
class Query:
    tag: Optional[str]
    tags: Optional[Iterable[str]]
    all: bool
    key: Optional[str]
    near: bool
    since: Optional[str]
    wait: Optional[float]

    def service(self, name: str) -> Operation[model.Service]:
        ...

    def services(self) -> Operation[model.Services]:
        ...

    def total_timeout(self, timeout: Optional[float]) -> Optional[float]:
        ...

    def parameters(self) -> List[Tuple[str, str]]:
        ...

    def _string(self) -> str:
        ...

def _present(**fields: Any) -> Dict[str, Any]:
    ...

def _string(name: str, value: object) -> str:
    ...

def _tags(tags: object) -> Optional[List[str]]:
    ...

def _meta(meta: object) -> Optional[Dict[str, str]]:
    ...

def _check(check: object) -> object:
    ...

def _duration(name: str, seconds: object) -> Optional[str]:
    ...
