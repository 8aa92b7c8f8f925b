"""The user that runs the drivers. Under root, it is not the agent's, and has only app access."""

import os
import re
from pathlib import Path

IS_SEPARATE = os.geteuid() == 0
ID = 65534
CAP_DAC_READ_SEARCH = 2

AGENT_FLAGS = [f"--socket-group={ID}", f"--app-users={ID}"] if IS_SEPARATE else []


def command(arguments):
    """Wraps a command. `setpriv` replaces itself with it, so signals reach the command."""
    if not IS_SEPARATE:
        return arguments
    # The checkout or an interpreter may be in root's home. This capability does not help with connecting to a socket,
    # which requires write permission. A container may lack it.
    reading = ["--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"] if has(CAP_DAC_READ_SEARCH) else []
    return ["setpriv", f"--reuid={ID}", f"--regid={ID}", "--clear-groups", *reading, *arguments]


def has(capability):
    permitted = re.search(r"CapPrm:\s*(\w+)", Path("/proc/self/status").read_text())[1]
    return int(permitted, 16) >> capability & 1


def admit(path):
    """Opens a directory or a socket that the tests have created to the user."""
    if IS_SEPARATE:
        os.chown(path, -1, ID)
        os.chmod(path, 0o750 if os.path.isdir(path) else 0o660)
