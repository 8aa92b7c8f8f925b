"""Consumes 64 ordered queues in PostgreSQL, together with any number of other consumers."""

import argparse
import logging
import signal
import time

import psycopg

import muster

QUEUES = 64
POLL_INTERVAL = 0.2

# From this statement on, the database rejects the writes of all earlier owners.
CLAIM = """
UPDATE offsets SET token = %(token)s WHERE queue = %(queue)s AND token <= %(token)s
RETURNING position
"""

READ = """
SELECT position, body FROM messages WHERE queue = %s AND position > %s ORDER BY position LIMIT %s
"""

# The results and the offset are committed together, and only under the newest token. It is a single
# statement, so a consumer that is paused never holds the row lock that its successor needs.
COMMIT = """
WITH fence AS (
    UPDATE offsets SET position = %(position)s WHERE queue = %(queue)s AND token = %(token)s
    RETURNING queue
)
INSERT INTO applied (queue, result, worker, token)
SELECT queue, result, %(worker)s, %(token)s
FROM fence, unnest(%(results)s::text[]) WITH ORDINALITY AS batch (result, number)
ORDER BY number
"""


def process(bodies: list[str]) -> list[str]:
    """The work itself. It may be repeated after a failure, so its only effect is its result."""
    time.sleep(options.delay)
    return [body.upper() for body in bodies]


def consume(shard: muster.Shard) -> None:
    owner = {"queue": shard.number, "token": shard.token, "worker": options.name}
    with psycopg.connect(options.database, autocommit=True) as db:
        claimed = db.execute(CLAIM, owner).fetchone()
        if claimed is None:
            logging.warning("stale claim rejected: %s", shard)
            return
        (position,) = claimed
        while not shard.stop.is_set():
            batch = db.execute(READ, [shard.number, position, options.batch]).fetchall()
            if not batch:
                shard.stop.wait(POLL_INTERVAL)
                continue
            position, results = batch[-1][0], process([body for _, body in batch])
            if not db.execute(COMMIT, {**owner, "position": position, "results": results}).rowcount:
                logging.warning("stale write rejected: %s", shard)
                return


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("name", help="this worker's name, which is unique in the group")
parser.add_argument("--database", default="", help="a PostgreSQL connection string")
parser.add_argument("--socket", help="the path of the agent's socket")
parser.add_argument("--batch", type=int, default=100, help="the most messages in one commit")
parser.add_argument("--delay", type=float, default=0, help="seconds of simulated work per batch")
options = parser.parse_args()
logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")

client = muster.Client(options.socket, wait=30)
signal.signal(signal.SIGTERM, lambda *_: client.close())
client.run_shards("queues", count=QUEUES, work=consume, worker=options.name)
