"""A disk whose syncs are delayed and counted. It needs a C compiler."""

from pathlib import Path

from .network import Host
from .processes import output_of


class SlowDisk:
    """Applies to the processes with this name that the host starts from now on."""

    def __init__(self, host: Host, name: str, seconds: float = 0) -> None:
        self.setting, self.log = host.folder / "sync-delay", host.write("syncs", "")
        launcher = host.folder.parent / "slow_syncs"
        if not launcher.exists():
            output_of("cc", "-pthread", "-o", launcher, Path(__file__).with_name("slow_syncs.c"))
        self.delay(seconds)
        # The priority keeps the delay accurate under load.
        host.launchers[name] = ["nice", "-n", "-5", launcher, self.setting, self.log]

    def delay(self, seconds: float) -> None:
        draft = self.setting.with_suffix(".new")
        draft.write_text(str(round(seconds * 1e6)))
        draft.replace(self.setting)

    def syncs(self) -> int:
        return self.log.stat().st_size
