"""Each name of the previous release still exists, unless the changelog lists it as removed."""

import re

import pytest

from interface import READERS, Api, Name, Reader, code_spans
from release import RELEASE, TODAY


def removed_names() -> set[str]:
    """The code spans in the first column of the table `Removed`, in the newest section of the changelog."""
    section = (TODAY / "CHANGELOG.md").read_text().split("\n## ")[1]
    table = section.partition("\n### Removed\n")[2].partition("\n#")[0]
    return {name for cell in re.findall(r"^\|(.*?)\|", table, re.M) for name in code_spans(cell)}


def outermost(name: Name, today: set[Name]) -> Name:
    """The missing name itself, or its owner if that is missing too."""
    return next(name[:end] for end in range(1, len(name) + 1) if name[:end] not in today)


@pytest.mark.parametrize("read", READERS)
def test_no_name_is_missing(read: Reader) -> None:
    before, removed = set(read(RELEASE)), removed_names()
    today = {name[:end] for name in read(TODAY) for end in range(1, len(name) + 1)}
    assert len(before) > 20, "the release's names were not found"
    missing = {outermost(name, today) for name in before - today}
    # The table may have a name alone or in full: `--take`, or `muster locks --take`.
    unlisted = sorted(" > ".join(name) for name in missing if not {name[-1], " ".join(name)} & removed)
    assert not unlisted, "restore these, or list them under `Removed` in CHANGELOG.md:\n" + "\n".join(unlisted)


def test_no_route_has_a_new_requirement() -> None:
    before = Api(RELEASE)
    routes = dict(before.operations())
    added = set(Api(TODAY).requirements()) - set(before.requirements())
    assert not [name for name in added if name[0] in routes]
