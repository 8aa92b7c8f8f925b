//! Regression seeds of the swarm.

/// Seeds that once found a bug, each with a description of it. Add new ones at the end.
pub(super) const REGRESSIONS: &[(u64, &str)] = &[
    (
        0,
        "admitting new members while a cut was being saved put the coordinator into a busy loop",
    ),
    (
        7,
        "a voter that had promised a higher ballot than the coordinator's never granted a lease \
         again",
    ),
    (
        13,
        "a newer instance came and went unnoticed, so the older one stayed in the view forever",
    ),
    (
        22,
        "the first member lost its storage, formed a new cluster and admitted members of the old \
         one",
    ),
    (
        31,
        "with its clock set back, a restarted member continued as an instance that its disk \
         recorded as removed",
    ),
    (
        36,
        "a report about a removed member caused a probe every ten seconds forever; a 'left' \
         verdict became 'dead' when a newer instance was admitted",
    ),
    (
        44,
        "a voter with a failed disk still counted as one, so the quorum was lost but could not be \
         recovered",
    ),
    (
        50,
        "without rings (plain SWIM), the table's invariant check expected members to be on rings",
    ),
    (
        57,
        "a lost 'accepted' message left two logs of equal length undecided forever",
    ),
    (
        59,
        "an idle cluster with one voter considered its quorum lost",
    ),
    (
        183,
        "members that lost their storage and had only each other as seeds formed a new cluster",
    ),
    (
        243,
        "a coordinator left while it was still the only member that knew the new voters",
    ),
    (
        280,
        "the simulated kernel of a dead process retransmitted for minutes, so a forgotten \
         instance joined again",
    ),
    (
        557,
        "a degraded member that became the coordinator stayed degraded",
    ),
    (
        576,
        "two single-member clusters each adopted the other's history; one returned to its own and \
         reused view numbers",
    ),
    (
        625,
        "a member was found degraded in one term, that was committed in the next, and it was \
         never cleared",
    ),
    (
        720,
        "the simulation failed when restarting a member that a duplicate of its name had \
         terminated",
    ),
    (
        769,
        "an instance was removed right after its process had moved to a newer one, and its \
         clients were not notified",
    ),
    (
        887,
        "the last member that knew the history lost its name to a duplicate that knew none",
    ),
    (
        1296,
        "the coordinator had an older instance of a member that nobody had met, and kept probing \
         for it",
    ),
    (
        1325,
        "two members that sync their tables every 30 s open five streams a minute, not four",
    ),
    (
        1603,
        "the witnesses gave up on a member that was waiting for readmission, and it was never \
         probed again",
    ),
    (
        1717,
        "two histories without a quorum each counted the voters of the other as alive",
    ),
    (
        1361,
        "members whose known voters had all lost their storage followed no coordinator",
    ),
    (
        1854,
        "a restarted member was forgotten, and a delayed message brought back its previous \
         instance",
    ),
    (
        11277,
        "a cut listed a member twice, and an instance that was never admitted was reported dead \
         twice",
    ),
    (
        14090,
        "two members that had never voted formed a new cluster while the only voter was down",
    ),
    (
        607,
        "a member never caught up, because the only voter it knew was itself, with storage that \
         it had lost",
    ),
    (
        721,
        "two of the three remaining voters granted the lease alternately, so there was no \
         coordinator",
    ),
    (
        3802,
        "a voter that was removed and then became coordinator was never readmitted",
    ),
    (
        6585,
        "recovering a quorum from before the first term restarted at epoch 0",
    ),
    (
        5705,
        "a member that was alone during a key change could never join, because nobody had its new \
         key",
    ),
    (
        184,
        "four processes with one name took it in turns forever, because their seeds could not \
         identify the holder",
    ),
    (
        13238,
        "the simulator postponed a late wakeup with each message, so a leader never requested its \
         lease",
    ),
    (
        12469,
        "a member that had sent its leave message reported its apps as down again when its name \
         was taken",
    ),
    (
        13866,
        "a write after a failed save left a gap in a voter's log",
    ),
    (
        16653,
        "like seed 12469, for a member whose name was taken while it was leaving",
    ),
    (
        2181,
        "a member that started twice at the same time was mistaken for one process that lost its \
         log",
    ),
    (
        2219,
        "voters that had moved to another history blocked the recovery of a lost quorum",
    ),
    (
        19391,
        "a message from the coordinator of one history confirmed a view of another",
    ),
    (
        5906,
        "a voter with a new address and no majority contacted its seeds only every 30 s",
    ),
    (
        2736,
        "a voter restarted with its clock set back; its votes were ignored, and it never learned \
         why",
    ),
    (
        17688,
        "the voters knew only each other, and their successors looked for them only every 30 s",
    ),
    (
        16770,
        "some members encrypted with a key that others lacked, and the rest had it but did not \
         use it yet",
    ),
    (
        7646,
        "the only voter moved past a later instance of its name, and never became coordinator \
         again",
    ),
    (
        13826,
        "a process that was waiting for its name heard of a member, and wrongly considered itself \
         one",
    ),
    (
        12625,
        "a seed had lost its name, and the idle traffic budget did not allow for contacting it",
    ),
    (
        1440,
        "with `voters` above the cluster size, a dead voter's reserved slot kept out a spare",
    ),
    (
        1373,
        "a witness repeated its ping after a held prober had asked relays for that round",
    ),
    (
        785,
        "a member without room for its profile kept the epoch from rising after a merge",
    ),
    (
        268,
        "one member kept a namesake that all others had refused",
    ),
    (
        198,
        "a last inquiry that ended immediately was repeated without end",
    ),
    (
        376,
        "a mark for an outage was reported for a member that was degraded for its loss already",
    ),
];

/// The first this many seeds only reproduce their bugs without encryption.
pub(super) const UNENCRYPTED_REGRESSIONS: usize = 27;
