from __future__ import annotations
import contextlib
import random
import time
from typing import Any, Callable, Collection, Generator, Optional, TypeVar
from . import _lib
from .errors import Broken, Denied, MusterError, NoAgent, Refused, Silent, SystemFailed
RETRY_DELAY = 0.02
MAX_RETRY_DELAY = 0.5
BUSY_PROBLEMS = ('too-many-connections', 'too-many-waiting')
PASSING_PROBLEMS = ('no-coordinator', 'too-few-copies', 'holder-silent', 'stopping')
T = TypeVar('T')

def is_transient(error: BaseException) -> bool:
    ...

@contextlib.contextmanager
def ignoring_transient() -> Generator[None, None, None]:
    ...

def with_retries(request: Callable[[], T], *, also: Collection[str]=(), agent_restart: float=3.0) -> T:
    ...

class Retry:
    _random = random.SystemRandom()

    def __init__(self) -> None:
        ...

    def connect(self, kind: str, function: Any, *arguments: Any) -> Any:
        ...

    def fail(self, error: Optional[MusterError]=None) -> None:
        ...
