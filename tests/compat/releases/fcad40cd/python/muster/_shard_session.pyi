from __future__ import annotations
import logging
from typing import Any, Dict, Optional
from . import _questions, model
from ._calls import Lines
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

    def release(self, number: int) -> None:
        ...

    @property
    def timeout(self) -> Optional[float]:
        ...

    def close(self) -> None:
        ...

def tokens_of(line: model.Json) -> Dict[int, int]:
    ...
