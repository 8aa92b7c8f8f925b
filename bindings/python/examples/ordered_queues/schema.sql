-- The queues. The positions of each queue start at 1, and become visible in order.
CREATE TABLE messages (
    queue    integer,
    position bigint,
    body     text NOT NULL,
    PRIMARY KEY (queue, position)
);

-- For each queue: the last position that was applied, and the fencing token of its newest owner.
CREATE TABLE offsets (
    queue    integer PRIMARY KEY,
    position bigint NOT NULL DEFAULT 0,
    token    bigint NOT NULL DEFAULT 0
);
INSERT INTO offsets (queue) SELECT generate_series(0, 63);

-- The effects. This table has no constraint, so a duplicate or a reordering would be visible.
CREATE TABLE applied (
    id     bigserial,
    queue  integer,
    result text,
    worker text,
    token  bigint
);
