from __future__ import annotations
import json
import os
from types import TracebackType
from typing import Mapping, Optional, Type, Union, cast
from . import _lib
from ._client import Client
from ._waiting import LONG_TIMEOUT, Deadline
from .errors import SettingsError, Silent
Setting = Union[str, int, bool, 'os.PathLike[str]', 'list[str]', Mapping[str, str]]
POLL_MS = 50

class Agent:

    def __init__(self, *, start_timeout: Optional[float]=30.0, **settings: Setting) -> None:
        ...

    @property
    def socket(self) -> str:
        ...

    def client(self) -> Client:
        ...

    def check(self) -> None:
        ...

    def stop(self, timeout: Optional[float]=LONG_TIMEOUT) -> None:
        ...

    def kill(self) -> None:
        ...

    def __enter__(self) -> 'Agent':
        ...

    def __exit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]) -> None:
        ...

def toml(name: str, value: Setting) -> str:
    ...

def scalar(value: object) -> str:
    ...
