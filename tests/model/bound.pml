/* The bound of the leases while it changes (docs/design.md: Agreed timing). leases.pml relies on a new coordinator waiting
 * until all earlier leases have ended. This model checks that wait, through changes of the timing and of the voters,
 * restarts and recoveries.
 *
 * Left out: consensus, clock drift, and voters of earlier releases. A voter learns of a cut at any later time.
 */

#define LONGEST 3

/* Each of these removes one rule, and the check must then fail. */
#ifndef STORES
#define STORES 1    /* a voter stores a time before it grants it */
#endif
#ifndef RUNS_DOWN
#define RUNS_DOWN 1 /* the agreed bound falls only when longer leases have ended */
#endif
#ifndef INHERITS
#define INHERITS 1  /* a new voter assumes the agreed bound, instead of that of its own settings */
#endif
#ifndef OPERATOR
#define OPERATOR 1  /* if the survivor has missed an increase, the operator gives the longer wait */
#endif

#define max(a, b) ((a) > (b) -> (a) : (b))
#define tick(time) time = ((time) > 0 -> (time) - 1 : 0)

byte outstanding;           /* the time until all leases have really ended */
byte length = 1, bound = 1; /* agreed: the length of new leases, and the bound */
byte recorded;              /* what the coordinator knows of outstanding leases */

/* For each voter: its record in RAM, the bound on its disk, and the last agreed bound that it has learned. */
byte record[3], stored[3] = 1, learned[3] = 1;

inline grant(v) { record[v] = max(record[v], length); stored[v] = max(stored[v], STORES * length) }
inline renew(a, b) { grant(a); grant(b); recorded = max(recorded, length); outstanding = max(outstanding, length) }
inline elect(a, b) { recorded = max(record[a], record[b]); assert(recorded >= outstanding) }
inline appoint(v) { learned[v] = bound; stored[v] = (INHERITS -> bound : 1); record[v] = stored[v] }

/* The survivor commits its wait as the bound, and the next voters are all new. */
inline recover(v) {
    bound = max(max(learned[v], stored[v]), OPERATOR * (learned[v] < bound) * bound);
    length = 1; appoint(0); appoint(1); appoint(2); elect(0, 1)
}

#define VOTER(v) \
    :: atomic { learned[v] = bound } \
    :: atomic { record[v] <= learned[v] -> stored[v] = learned[v] } \
    :: atomic { record[v] = stored[v] } /* it restarts */ \
    :: atomic { appoint(v) }            /* another member replaces it */ \
    :: atomic { recover(v) }

active proctype cluster() {
    do
    VOTER(0)
    VOTER(1)
    VOTER(2)
    :: atomic { select(length : 1 .. LONGEST); bound = max(bound, length) }
    :: atomic { recorded <= length || !RUNS_DOWN -> bound = length }
    :: atomic { if :: renew(0, 1) :: renew(0, 2) :: renew(1, 2) fi }
    :: atomic { if :: elect(0, 1) :: elect(0, 2) :: elect(1, 2) fi }
    :: atomic { tick(outstanding); tick(recorded); tick(record[0]); tick(record[1]); tick(record[2]) }
    od
}
