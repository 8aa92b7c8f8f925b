/* Changes of the voters while hosts fail (docs/design.md: Voters). Hosts that had failed before a change became due must
 * not leave the new voters without a quorum, whatever the coordinator believes of them.
 *
 * Left out: how the voters are chosen, so any set may be; and answers that were already in transit.
 */

/* This removes the rule, and the check must then fail. */
#ifndef ASKS
#define ASKS 1      /* only answers since the change became due count */
#endif

#define count(set) (((set) & 1) + ((set) >> 1 & 1) + ((set) >> 2 & 1) + ((set) >> 3 & 1))
#define is_majority(some, all) (2 * count((some) & (all)) > count(all))

/* Sets of four hosts, as bits. `lost` have been down ever since `next` became due. */
byte down, next, answered, lost;

#define HOST(bit) \
    :: atomic { down = down ^ bit; lost = lost & down } \
    :: atomic { !(down & bit) -> answered = answered | bit }

active proctype cluster() {
    do
    HOST(1)
    HOST(2)
    HOST(4)
    HOST(8)
    :: atomic { select(next : 1 .. 15); lost = down; answered = (ASKS -> 0 : answered) }
    :: atomic { is_majority(answered, next) -> assert(is_majority(15 - lost, next)); next = 0 }
    od
}
