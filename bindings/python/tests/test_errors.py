"""Exceptions keep their fields when they are rebuilt, pickled or copied."""

from __future__ import annotations

import copy
import json
import pickle
from typing import Any, Callable

import pytest

import muster
from muster import errors

MESSAGE = "what happened: what to do"
CLASSES = [one for one in vars(errors).values() if isinstance(one, type) and issubclass(one, muster.MusterError)]
ERRORS = [
    *(kind(MESSAGE) for kind in CLASSES),
    *(errors.from_status(status, MESSAGE) for status in [2, *errors._BY_STATUS, 99]),
    errors.from_status(26, MESSAGE, "urn:muster:problem:lock-held", 409),
    muster.Refused(MESSAGE, http_status=409),
    muster.NotDone(MESSAGE, "no-consumer", "m3"),
    muster.OutcomeUnknown(MESSAGE, reason="member-gone", member="m3"),
]
REBUILDERS: dict[str, Callable[[Any], Any]] = {
    "args": lambda error: type(error)(*error.args),
    "json": lambda error: type(error)(*json.loads(json.dumps(error.args))),
    "pickle": lambda error: pickle.loads(pickle.dumps(error)),
    "copy": copy.copy,
    "deepcopy": copy.deepcopy,
}


def fields(error: muster.MusterError) -> list[object]:
    names = ["args", "status", "problem", "http_status", "reason", "member", "errno"]
    return [type(error), str(error), *(getattr(error, name, None) for name in names)]


@pytest.mark.parametrize("method", REBUILDERS)
def test_a_rebuilt_exception_has_the_same_fields(method: str) -> None:
    for error in ERRORS:
        assert str(error) == error.args[0] == MESSAGE
        assert fields(REBUILDERS[method](error)) == fields(error)


def test_the_status_of_the_library_is_kept() -> None:
    statuses = [*errors._BY_STATUS, 26, 99]
    assert [errors.from_status(status, MESSAGE).status for status in statuses] == statuses


def test_the_arguments_of_the_builtin_base_classes_still_work() -> None:
    assert str(muster.MusterError()) == ""
    error = muster.NoAgent(111, "refused")
    assert (error.errno, error.status, str(error)) == (111, 20, "[Errno 111] refused")
