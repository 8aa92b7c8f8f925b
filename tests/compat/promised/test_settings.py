"""Today's `muster` accepts the settings and scenario files of earlier releases."""

import re
from pathlib import Path
from typing import Any

import pytest
import tomllib

from release import RELEASE, TODAY, Block, blocks, muster

#: Each has a value for every setting of its release.
STORED = sorted(TODAY.glob("tests/compat/releases/*/settings.toml"))
ACCOUNTS = re.compile(r'(?<=["@])(muster|postgres|web)\b')
SCENARIO_FILES = [
    Block(str(file.relative_to(RELEASE)), file.read_text())
    for file in sorted(RELEASE.glob("sidecar/examples/scenarios/*.toml"))
]


def check_file(text: str, folder: Path) -> None:
    # The directory, the subnet, the users and the groups must exist on this host.
    text = re.sub(r'(?m)^service_dir = ".*"', f'service_dir = "{folder}/services"', text)
    text = text.replace('bind = "10.0.0.0/24"', 'bind = "127.0.0.0/24"')
    text = re.sub(r'(?m)^app_(users|groups|rights) = .*', lambda line: ACCOUNTS.sub("root", line[0]), text)
    (folder / "services").mkdir()
    (folder / "muster.toml").write_text(text)
    muster("settings", "--config", "muster.toml", folder=folder)


def as_text(value: Any) -> str:
    """A TOML value as that of a flag or a variable."""
    if isinstance(value, dict):
        return ",".join(f"{key}={inner}" for key, inner in value.items())
    if isinstance(value, list):
        return ",".join(map(as_text, value))
    return str(value).lower() if isinstance(value, bool) else str(value)


def error_of_simulation(scenario: str, folder: Path, status: int) -> str:
    """The command reads the scenario first. It then finds that it cannot write the report, and simulates nothing."""
    (folder / "scenario.toml").write_text(scenario)
    return muster("simulate", "./scenario.toml", "--svg", "absent/report.svg", folder=folder, status=status)


def is_scenario(block: Block) -> bool:
    return block.page.startswith("sidecar/examples/scenarios/") or "[[step]]" in block.text


@pytest.mark.parametrize("block", [*blocks("toml"), *SCENARIO_FILES], ids=lambda block: block.page)
def test_a_documented_file(block: Block, tmp_path: Path) -> None:
    if is_scenario(block):
        assert "report.svg" in error_of_simulation(block.text, tmp_path, status=1)
    else:
        check_file(block.text, tmp_path)


def test_a_scenario_is_read_before_the_report_is_opened(tmp_path: Path) -> None:
    assert "no_such_key" in error_of_simulation("no_such_key = 1", tmp_path, status=2)


@pytest.mark.parametrize("file", STORED, ids=lambda file: file.parent.name)
def test_stored_settings_as_a_file_as_flags_and_as_variables(file: Path, tmp_path: Path) -> None:
    check_file(file.read_text(), tmp_path)
    settings = tomllib.loads(file.read_text()) | {"socket": str(tmp_path / "absent.sock")}
    if "service_dir" in settings:
        settings["service_dir"] = str(tmp_path / "services")
    variables = {f"MUSTER_{name.upper()}": as_text(value) for name, value in settings.items()}
    effective = muster("settings", folder=tmp_path, variables=variables)
    assert [name for name in variables if f"# {name}" not in effective] == []
    flags = [f"--tag={key}={value}" for key, value in settings.pop("tags").items()]
    flags += [f"--{name.replace('_', '-')}={as_text(value)}" for name, value in settings.items()]
    muster("settings", *flags, folder=tmp_path)
