/* The leases and tokens of one lock (docs/design.md: Outages, Locks). tests/model/run checks every execution with Spin.
 *
 * Time passes in ticks, and every deadline is a countdown. Each option of the loop below is one atomic step.
 *
 * Left out:
 * - Consensus. One coordinator decides at a time, and each has a new epoch. Its answers may still arrive later.
 * - Without LATE: renewals by a coordinator that has been replaced, and leases of different lengths.
 * - Changes of the bound and of the voters, and recoveries, which are in bound.pml.
 * - Merges, and the handover of a coordinator that stops gracefully.
 * - The queue of waiters, shards, and the time that a holder needs to stop.
 */

#define LEASE 3     /* the longest lease, and so every voter's bound */
#define GRANTS 2    /* in all epochs together */
#define NOBODY 2
#ifndef EPOCHS
#define EPOCHS 3
#endif
#ifndef LATE
#define LATE 0
#endif

/* Each of these removes one rule, and the check must then fail. */
#ifndef WAITS
#define WAITS 1     /* a new coordinator waits for the leases of earlier ones */
#endif
#ifndef DISCOUNT
#define DISCOUNT 1  /* a holder shortens its lease, by as much as its clock can fall behind */
#endif
#ifndef KEEPS
#define KEEPS 1     /* it keeps a reported lock until those leases have ended */
#endif
#ifndef BOUND
#define BOUND LEASE /* what a restarted voter reports, since it has forgotten its record */
#endif

#define max(a, b) ((a) > (b) -> (a) : (b))
#define tick(time) time = ((time) > 0 -> (time) - 1 : 0)

byte record[3];     /* for each voter: no lease lasts longer than this */

/* The coordinator. Its table has one entry. */
byte epoch = 1, counter, grants;
byte ceiling;       /* a majority of the voters has recorded this time */
byte unknown;       /* until then, a lease of an earlier coordinator may be missing from the table */
bool is_known;      /* a holder has reported the lock in this term */
byte owner = NOBODY, owners_token, expiry;

/* The previous coordinator, which may still renew this token up to its own ceiling. */
byte former_token, former_ceiling;

/* Two programs, each with its agent. A program has one request or answer in flight. */
mtype = { idle, asking, answered, releasing };
mtype stage[2] = idle;
byte token[2], left[2];
byte age[2];        /* of its request, by its own clock */
bool lags[2];       /* its clock has missed a tick since that request */
bool lease_lags[2]; /* the same since the request that gave it its lease */
byte given[2], length[2], claimed[2];
byte highest;       /* the last token that a program began to use */

/* The voters are interchangeable, so their records are kept in ascending order. */
inline order(a, b) { i = max(record[a], record[b]); record[a] = record[a] + record[b] - i; record[b] = i; i = 0 }
inline sort_records() { order(0, 1); order(1, 2); order(0, 1) }

inline record_at_majority(a, b) {
    if :: i = LEASE :: LATE -> i = LEASE - 1 fi;
    record[a] = max(record[a], i); record[b] = max(record[b], i); ceiling = max(ceiling, i); sort_records()
}

inline elect(a, b) {
    former_token = LATE * owners_token; former_ceiling = LATE * ceiling;
    epoch++; counter = 0; ceiling = 0; is_known = false; owner = NOBODY; owners_token = 0; expiry = 0;
    unknown = WAITS * max(record[a], record[b]);
    for (i : 0 .. 1) { if :: stage[i] == asking || stage[i] == releasing -> forget(i) :: else fi }
    i = 0
}

inline forget(p) { stage[p] = idle; age[p] = 0; lags[p] = false; given[p] = 0; length[p] = 0; claimed[p] = 0 }

inline answer(p) { stage[p] = answered; given[p] = owners_token; length[p] = ceiling; expiry = max(expiry, ceiling) }

/* The coordinator handles a request for the lock, or a renewal. */
inline handle(p) {
    if
    :: claimed[p] == 0 && owner == NOBODY && (is_known || unknown == 0) && grants < GRANTS ->
        counter++; grants++; owner = p; owners_token = 10 * epoch + counter; is_known = true; answer(p)
    :: claimed[p] != 0 && claimed[p] == owners_token -> answer(p)
    :: claimed[p] > owners_token && unknown > 0 ->
        owner = p; owners_token = claimed[p]; is_known = true; expiry = max(length[p], KEEPS * unknown); answer(p)
    :: else -> forget(p)
    fi
}

/* A program counts its lease from before its request. One that has lost the lock does not take it back. */
inline accept(p) {
    if
    :: length[p] > age[p] + DISCOUNT && claimed[p] == token[p] ->
        assert(token[p] != 0 || given[p] > highest);
        highest = max(highest, given[p]); token[p] = given[p];
        if
        :: length[p] - age[p] - DISCOUNT > left[p] -> left[p] = length[p] - age[p] - DISCOUNT; lease_lags[p] = lags[p]
        :: else
        fi;
        assert(left[1 - p] == 0)
    :: else
    fi;
    forget(p)
}

/* The clock of a program misses at most one tick during a lease. */
inline advance(p) {
    if
    :: !lags[p] && !lease_lags[p] && (left[p] > 0 || stage[p] == asking || stage[p] == answered) ->
        lags[p] = stage[p] == asking || stage[p] == answered; lease_lags[p] = left[p] > 0
    :: tick(left[p]); age[p] = (stage[p] != idle && stage[p] != releasing && age[p] < LEASE -> age[p] + 1 : age[p])
    fi;
    if :: left[p] == 0 -> token[p] = 0; lease_lags[p] = false :: else fi
}

/* Closing the request ends the use of the lock first, and then releases it. */
#define PROGRAM(p) \
    :: atomic { stage[p] == idle -> stage[p] = asking; claimed[p] = token[p]; length[p] = left[p] + (left[p] > 0) * DISCOUNT } \
    :: atomic { stage[p] == asking && ceiling > 0 -> handle(p) } \
    :: atomic { stage[p] == answered -> accept(p) } \
    :: atomic { token[p] != 0 && token[p] == former_token && former_ceiling > left[p] + DISCOUNT -> \
        left[p] = former_ceiling - DISCOUNT; lease_lags[p] = false } \
    :: atomic { stage[p] != idle -> forget(p) } /* the message is lost, or the agent restarts */ \
    :: atomic { token[p] != 0 && stage[p] == idle -> stage[p] = releasing; claimed[p] = token[p]; token[p] = 0; left[p] = 0; lease_lags[p] = false } \
    :: atomic { stage[p] == releasing -> \
        if :: claimed[p] == owners_token -> owner = NOBODY; owners_token = 0; expiry = 0 :: else fi; forget(p) }

active proctype cluster() {
    byte i;
    do
    PROGRAM(0)
    PROGRAM(1)
    :: atomic { if :: record_at_majority(0, 1) :: record_at_majority(0, 2) :: record_at_majority(1, 2) fi }
    :: atomic { epoch < EPOCHS -> if :: elect(0, 1) :: elect(1, 2) fi }
    :: atomic { if :: record[0] = BOUND :: record[1] = BOUND :: record[2] = BOUND fi; sort_records() } /* a voter restarts */
    :: atomic {
        tick(record[0]); tick(record[1]); tick(record[2]); tick(ceiling); tick(unknown); tick(expiry); tick(former_ceiling);
        if :: former_ceiling == 0 -> former_token = 0 :: else fi;
        if :: expiry == 0 -> owner = NOBODY; owners_token = 0 :: else fi;
        advance(0); advance(1)
    }
    od
}
