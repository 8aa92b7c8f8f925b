from __future__ import annotations
import logging
from typing import Any, Dict, Optional
from . import _operations, model
from ._calls import LeaseLines
from ._locks import REFUSED, Expiry, refusal
from ._waiting import RETRY_DELAY
log = logging.getLogger('muster.shards')
PROBLEMS = {**REFUSED, 'full': ('shards-full', 429), 'shard-count': ('shard-count', 409), 'stale-token': ('stale-token', 409)}

class Session(Expiry):

    def __init__(self, client: Any, group: str, path: str) -> None:
        ...

    @property
    def is_in_use(self) -> bool:
        ...

    def read(self) -> Optional[model.Json]:
        ...

    def _on_line(self, line: model.Json) -> None:
        ...

    def release(self, number: int, failure: Optional[str]=None) -> None:
        ...

    @property
    def timeout(self) -> Optional[float]:
        ...

    def close(self) -> None:
        ...

class Ownership:

    def __init__(self, session: Session, number: int, token: int, progress_ms: Optional[int]) -> None:
        ...

    @property
    def reason(self) -> Optional[str]:
        ...

    def note_progress(self) -> None:
        ...

def tokens_of(line: model.Json) -> Dict[int, int]:
    ...
