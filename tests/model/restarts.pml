/* The coordinator's lease while voters restart and save slowly (docs/design.md: Restarts, Slow disks). leases.pml relies on
 * there being one coordinator at a time.
 *
 * Voters 0 and 1 compete. A promise names only its candidate, so a voter may change it in either direction, which includes
 * all orders of ballots. A grant arrives at once, since a later one gives a shorter lease.
 *
 * Left out: the log, clock drift, and the restore of a single disk, which the manual forbids.
 */

#define LEASE 2
#define NOBODY 3

/* Each of these removes one rule, and the check must then fail. */
#ifndef WAITS
#define WAITS 1     /* a restarted voter that has promised another elects nobody else for a lease */
#endif
#ifndef DURABLE
#define DURABLE 1   /* a grant waits until its promise is durable */
#endif
#ifndef RESUMES
#define RESUMES 1   /* a voter that continues after a disk failure waits for its own lease too */
#endif

#define max(a, b) ((a) > (b) -> (a) : (b))
#define tick(time) time = ((time) > 0 -> (time) - 1 : 0)

byte promised[3] = NOBODY, stored[3] = NOBODY;
byte bound[3];      /* for how long the voter must keep its promise */
byte lease[3];      /* for how long it may decide */

#define grants(v, to) (promised[v] == to && (stored[v] == to || !DURABLE))

inline start(v) { promised[v] = stored[v]; bound[v] = WAITS * (stored[v] != v && stored[v] != NOBODY) * LEASE }
inline restart(v) { lease[v] = 0; start(v) }
inline restore(v) { if :: stored[v] = 0 :: stored[v] = 1 :: stored[v] = NOBODY fi; restart(v) }

#define VOTER(v) \
    :: atomic { bound[v] == 0 -> if :: promised[v] = 0 :: promised[v] = 1 fi } \
    :: atomic { stored[v] = promised[v] } \
    :: atomic { restart(v) }                    /* after a crash or a graceful stop */ \
    :: atomic { restart(v); bound[v] = LEASE }  /* as release 0.5 */ \
    :: atomic { stored[v] = promised[v]; start(v); bound[v] = max(bound[v], RESUMES * lease[v]) }

#define MAJORITY(leader, v) \
    :: atomic { grants(leader, leader) && grants(v, leader) -> \
        bound[leader] = LEASE; bound[v] = LEASE; lease[leader] = LEASE; assert(lease[1 - leader] == 0) }

active proctype cluster() {
    do
    VOTER(0)
    VOTER(1)
    VOTER(2)
    MAJORITY(0, 1)
    MAJORITY(0, 2)
    MAJORITY(1, 0)
    MAJORITY(1, 2)
    :: atomic { restore(0); restore(1); restore(2) } /* all hosts, from snapshots of any times */
    :: atomic { tick(bound[0]); tick(bound[1]); tick(bound[2]); tick(lease[0]); tick(lease[1]) }
    od
}
