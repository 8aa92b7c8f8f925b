"""The crontab of every host. Its lines are due in turn, and each keeps its lock for all its runs."""

LINES, INTERVAL, MIN_HOLD = 4, 3, 2

# The seconds between two runs of one line.
PERIOD = LINES * INTERVAL


def arguments(due: int) -> list[str]:
    """For `muster lock`. Every other line spells out the default timeout."""
    line = due // INTERVAL % LINES
    return [f"cron-{line}", f"--min-hold={MIN_HOLD}s", *(["--timeout=0s"] if line % 2 else [])]
