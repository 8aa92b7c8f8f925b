"""The faults and the operations. Each begins in a whole cluster or during another step, and ends what it has begun."""

from . import (
    acknowledged,
    disks,
    half_broken,
    moves,
    neighbours,
    network,
    other_clusters,
    processes,
    registrations,
    rollouts,
    scaling,
    slow_links,
    steering,
    tags,
    together,
)

FAULTS = processes.STEPS | network.STEPS | slow_links.STEPS | disks.STEPS | other_clusters.STEPS | together.FAULTS
FAULTS |= acknowledged.STEPS | tags.STEPS | neighbours.STEPS | registrations.STEPS | half_broken.STEPS
OPERATIONS = rollouts.STEPS | scaling.STEPS | moves.STEPS | steering.STEPS | together.OPERATIONS
STEPS = FAULTS | OPERATIONS

# The steps that can happen while a minority has a fault.
FOREGROUND = [name for name in OPERATIONS if name not in ("downgrade", "replace-key")] + ["short-outages"]
