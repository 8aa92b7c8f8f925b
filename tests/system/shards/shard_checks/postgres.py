"""A private PostgreSQL server. It listens only on a UNIX socket, which a host that is cut off can still reach."""

import contextlib
import os
import pwd
import tempfile
from collections.abc import Iterator
from pathlib import Path

from testbed.processes import output_of
from testbed.report import Failure


def unprivileged(folder: str) -> list[str]:
    """The prefix of a command that runs as the owner of the folder. PostgreSQL refuses to run as root."""
    if Path("/proc/self/uid_map").read_text().split()[2] == "1":
        # This user namespace has no other user.
        return ["unshare", "--map-user=65534", "--map-group=65534"]
    user = pwd.getpwnam("postgres")
    os.chown(folder, user.pw_uid, user.pw_gid)
    return ["setpriv", f"--reuid={user.pw_uid}", f"--regid={user.pw_gid}", "--clear-groups"]


@contextlib.contextmanager
def server() -> Iterator[str]:
    """Yields the connection string."""
    found = sorted(Path("/usr/lib/postgresql").glob("*/bin/pg_ctl"))
    if not found:
        raise Failure("PostgreSQL is missing: install the package postgresql")
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        pg_ctl = ["env", "-C", folder, *unprivileged(folder), str(found[-1]), "--silent", "--pgdata=data"]
        output_of(*pg_ctl, "initdb", "-o", "--no-sync --auth=trust --username=test --locale=C --encoding=UTF8")
        output_of(*pg_ctl, "start", "--wait", "--log=log", "-o", f"-h '' -k {folder} -p 5432 -F -N 300")
        try:
            yield f"host={folder} port=5432 user=test dbname=postgres"
        finally:
            # Without waiting: the server is an orphan, and process 1 of this namespace does not reap those.
            output_of(*pg_ctl, "stop", "--mode=immediate", "--no-wait")
