"""A Redis transport for Celery that never loses track of a message.

kombu pops a message and only then records it as unacknowledged, so the message is lost if the
worker is killed in between. It also records the exchange instead of the queue, so a process that
has not declared a topic exchange cannot requeue the message, and drops it. This transport moves
each message in two atomic steps:

    QUEUE  ->  QUEUE.taken.HOLDER  ->  unacked, which records its holder and its queue

The message keeps its countdown and all other properties. `global_keyprefix` and priorities are not
supported.
"""

from __future__ import annotations

import uuid
from json import dumps, loads
from queue import Empty
from time import monotonic, time
from typing import Any, Callable, Iterable, List, Optional

from kombu.transport import TRANSPORT_ALIASES, redis, virtual

#: Identifies this process as the holder of the messages that it takes.
HOLDER = uuid.uuid4().hex

#: Moves a message from `unacked` back to its queue, unless it has changed since it was read.
#: Rejects a stale fencing token.
REQUEUE = """
if tonumber(redis.call('GET', KEYS[1]) or '0') > tonumber(ARGV[1]) then
    return redis.error_reply('the fencing token is stale')
end
redis.call('SET', KEYS[1], ARGV[1])
if redis.call('HGET', KEYS[2], ARGV[2]) ~= ARGV[3] then return 0 end
redis.call('HDEL', KEYS[2], ARGV[2])
redis.call('ZREM', KEYS[3], ARGV[2])
return redis.call('RPUSH', KEYS[4], ARGV[4])
"""

#: Called with each message after it was taken, and before it is recorded in `unacked`.
WRITERS: List[Callable[[Any], None]] = []


def taken(queue: str, holder: str) -> str:
    return f"{queue}.taken.{holder}"


class QoS(redis.QoS):
    """Records the unacknowledged messages."""

    def append(self, message: Any, delivery_tag: str) -> None:
        queue, self.channel.delivers = self.channel.delivers, None
        if queue is None:  # A broadcast: each worker has its own copy.
            super().append(message, delivery_tag)
            return
        for write in WRITERS:
            write(message)
        message._raw["properties"]["holder"] = HOLDER
        # A message without an exchange goes to the queue that its routing key names.
        record = dumps([message._raw, "", queue])
        with self.pipe_or_acquire() as pipe:
            pipe.zadd(self.unacked_index_key, {delivery_tag: time()})
            pipe.hset(self.unacked_key, delivery_tag, record)
            pipe.delete(taken(queue, HOLDER)).execute()
        virtual.QoS.append(self, message, delivery_tag)


class Channel(redis.Channel):
    """Takes messages from the queues in turn."""

    QoS = QoS
    reads = ""
    #: The queue of the message that is currently in the `taken` list.
    delivers: Optional[str] = None
    _in_poll: Any
    _brpop_sent_at: Any

    def _brpop_start(self, timeout: Any = None) -> None:
        self.reads = self._queue_cycle.consume(1)[0]
        self._queue_cycle.rotate(self.reads)
        self._in_poll, self._brpop_sent_at = self.client.connection, monotonic()
        places = self.reads, taken(self.reads, HOLDER), "RIGHT", "LEFT"
        self.client.connection.send_command("BLMOVE", *places, timeout or self.brpop_timeout)

    def _brpop_read(self, **options: Any) -> Any:
        try:
            message = self.client.parse_response(self.client.connection, "BLMOVE", **options)
            if message is None:
                raise Empty
            self.delivers = self.reads
            self.connection._deliver(loads(message), self.reads)
            if self.delivers is not None:  # The message needs no acknowledgement.
                with self.conn_or_acquire() as client:
                    client.delete(taken(self.reads, HOLDER))
            return True
        except self.connection_errors:
            self.client.connection.disconnect()
            raise
        finally:
            self._in_poll = None

    def requeue_deliveries(self, holder: str, queues: Iterable[str], tags: Iterable[str], token: int) -> int:
        """Returns a holder's unacknowledged messages to the front of their queues, and counts
        them."""
        count = 0
        with self.conn_or_acquire() as client:
            for tag in tags:
                record = client.hget(self.unacked_key, tag)
                message, _, queue = loads(record) if record else ({}, "", "")
                if record and message["properties"].pop("holder") == holder:
                    message["properties"]["delivery_info"]["redelivered"] = True
                    keys = "muster.token", self.unacked_key, self.unacked_index_key, queue
                    values = token, tag, record, dumps(message)
                    count += bool(client.eval(REQUEUE, len(keys), *keys, *values))
            for queue in queues:
                while client.lmove(taken(queue, holder), queue, "LEFT", "RIGHT"):
                    count += 1
        return count


class Transport(redis.Transport):
    Channel = Channel


TRANSPORT_ALIASES["redis"] = "broker:Transport"
