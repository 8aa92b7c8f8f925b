//! Seeds of the swarm that are never forgotten.

/// Seeds that found something, each with what it was. What it says must stay fixed.
/// New ones come last.
pub(super) const KEPT: &[(u64, &str)] = &[
    (
        0,
        "newcomers were to be admitted while a cut was being saved: the coordinator span",
    ),
    (
        7,
        "a voter that had promised a higher ballot than the coordinator's granted nothing ever again",
    ),
    (
        13,
        "a newer life came and went unseen: the older one stayed in the view for ever",
    ),
    (
        22,
        "the first member lost its memory, began a history of its own and admitted those of the old",
    ),
    (
        31,
        "under a clock that was set back a restart went on as a life that its disk condemned",
    ),
    (
        36,
        "a report about a removed member had it looked for every ten seconds for ever; a verdict \
         'left' became 'dead' when a newer life was admitted",
    ),
    (
        44,
        "a voter that could not save went on to count as one: no quorum, and none to be rebuilt",
    ),
    (
        50,
        "without rings (plain SWIM) the table was said to break its invariants: nobody stood on the \
         rings that there were not",
    ),
    (
        57,
        "an 'accepted' that was lost left two logs of equal length undecided for ever",
    ),
    (
        59,
        "a cluster of one voter took its quorum for lost when nothing happened",
    ),
    (
        183,
        "members that lost their memory began a history of their own while only each other were told",
    ),
    (
        243,
        "a coordinator left as soon as it alone knew who votes in its place",
    ),
    (
        280,
        "the simulated kernel of a dead process went on to retransmit for minutes: a forgotten life \
         joined again",
    ),
    (
        557,
        "a degraded member that became the coordinator stayed degraded",
    ),
    (
        576,
        "two that were alone gave up their histories for that of the other; one came back to its own \
         and decided under numbers that were taken",
    ),
    (
        625,
        "a member was found degraded in one term, that was committed in the next, and nobody took it \
         back",
    ),
    (
        720,
        "whoever was started again late had been ended by its namesake: the simulation failed",
    ),
    (
        769,
        "a life was removed right after its process had gone past it: its clients were told nothing",
    ),
    (
        887,
        "the last one that knew the history was ended by a namesake that knew nothing",
    ),
    (
        1296,
        "the coordinator held an older life of a member that nobody had met, and looked for that one",
    ),
    (
        1325,
        "two members that compare tables every 30 s open five streams in a minute, not four",
    ),
    (
        1603,
        "who waited to be a member again was given up by its witnesses, and never looked at again",
    ),
    (
        1717,
        "two histories without a quorum each counted the voters of the other as alive",
    ),
    (
        1361,
        "those that knew only voters that had lost their memory followed nobody any more",
    ),
    (
        1854,
        "a restarted member was forgotten, and a late word brought its former life back",
    ),
    (
        11277,
        "a cut named a member twice, and a life of it that was never a member was told dead twice",
    ),
    (
        14090,
        "two members that had never voted began another history while the only voter was away",
    ),
    (
        607,
        "the only voter that a member knew was itself, with a memory that was gone: it caught up never",
    ),
    (
        721,
        "two voters of the three that were left granted the lease by turns: nobody decided",
    ),
    (
        3802,
        "a voter that was removed and then decided was never a member again",
    ),
    (
        6585,
        "a quorum that was rebuilt from before the first office began anew with epoch 0",
    ),
    (
        5705,
        "who was alone while its key was changed was never let in again: nobody could read the new one",
    ),
    (
        184,
        "four of one name took it by turns for ever, for their seeds could not tell whose it was",
    ),
    (
        13238,
        "the simulation put off a late wake-up with each message: a leader never asked for its lease",
    ),
    (
        12469,
        "a member that had said goodbye told again that its apps were down, once another had its name",
    ),
    (
        13866,
        "what was written after a save that had failed left a hole in the log of the voters",
    ),
    (
        16653,
        "the same as 12469, of a member whose name was taken while it left",
    ),
    (
        2181,
        "one that was started twice at one instant was taken for one process that lost its log",
    ),
    (
        2219,
        "voters that had gone over to another history kept a lost quorum from being rebuilt",
    ),
    (
        19391,
        "what the coordinator of one history had said confirmed a view of another one",
    ),
    (
        5906,
        "a voter that had moved, and heard no majority, looked at its seeds each half minute only",
    ),
    (
        2736,
        "a voter came back under a clock that was set back: nobody heard its votes, or told it why",
    ),
    (
        17688,
        "voters knew only each other, and those that were to vote next looked each half minute only",
    ),
    (
        16770,
        "some sealed with a key that others lacked, and those that had it did not use it yet",
    ),
    (
        7646,
        "the only voter went past a later life of its name, and never decided as its next one",
    ),
    (
        13826,
        "one that waited for its name heard of a member, and took itself for one, unknown to all",
    ),
    (
        12625,
        "a seed had lost its name, and the budget of a quiet cluster had no room to ask there",
    ),
];

/// So many of them, from the first, were found before any swarm was sealed: those are not.
pub(super) const KEPT_UNSEALED: usize = 27;

/// So many were found before any swarm was of two releases: those are not.
pub(super) const KEPT_OF_ONE_RELEASE: usize = 32;
