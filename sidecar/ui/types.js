// The API documents that the page reads. /v1/openapi.json describes their fields.

/**
 * @typedef {object} Status
 * @property {string} name
 * @property {string} cluster
 * @property {string} version
 * @property {number} view
 * @property {number} epoch
 * @property {string | null} coordinator
 * @property {string} quorum
 * @property {string[]} voters
 * @property {number} [fault_tolerance]
 * @property {string | null} conflict
 * @property {string} [conflict_addr]
 * @property {boolean} memory_failed
 * @property {Record<string, number>} members
 * @property {string} lifecycle
 * @property {string | null} awaits
 * @property {string | null} waits_for
 * @property {number} uptime_ms
 * @property {string[]} [removed]
 * @property {string[]} [held_back_by]
 * @property {number} [cluster_version]
 * @property {boolean} [downgrade_held]
 * @property {boolean} [draining]
 * @property {boolean} [draining_locks]
 * @property {number} [outage_tolerance_ms]
 * @property {string[]} [tolerance_warnings]
 */

/**
 * @typedef {{ status?: number, signal?: string }} Exit
 * @typedef {Exit & { state: string, attachment: number, ended?: string, health?: string,
 *   note?: string }} App
 * @typedef {{ cursor: string, members: Member[] }} Members
 * @typedef {{ buddies: string[], links?: { name: string, state: string }[] }} Rings
 */

/**
 * @typedef {object} Member
 * @property {string} name
 * @property {string} addr
 * @property {number} instance
 * @property {string} state
 * @property {string | null} verdict
 * @property {number} view
 * @property {string} since
 * @property {string | null} zone
 * @property {Record<string, string>} tags
 * @property {Record<string, App>} apps
 * @property {number | null} rtt_us
 * @property {{ percent: number, peers: string[] }} [loss]
 */

/**
 * @typedef {object} StreamEvent
 * @property {string} type
 * @property {Member} member
 * @property {string} [app]
 * @property {number} [attachment]
 * @property {string} [lock]
 * @property {string} [group]
 * @property {string} [worker]
 * @property {number[]} [shards]
 */

/**
 * @typedef {object} History
 * @property {string} since
 * @property {boolean} stored
 * @property {{ from: string, to: string }[]} gaps
 * @property {string[]} silent
 * @property {boolean} truncated
 * @property {Incident[]} incidents
 */

/** @typedef {{ headline: string, complete: boolean, problems: OpenProblem[] }} OpenProblems */

/**
 * @typedef {object} OpenProblem
 * @property {string} type
 * @property {string} [name]
 * @property {string} severity
 * @property {number} count
 * @property {string[]} members
 * @property {string} [ended]
 * @property {string} summary
 * @property {{ text: string, link?: string }[]} parts
 */

/**
 * @typedef {object} Incident
 * @property {string} id
 * @property {string} type
 * @property {string} kind
 * @property {boolean} failure
 * @property {string} start
 * @property {string | null} end
 * @property {{ text: string, link?: string }[]} parts
 * @property {string[]} members
 * @property {string} [cause]
 * @property {number} [outage_ms]
 * @property {number} [tolerance_ms]
 * @property {MemberPeriod[]} periods
 * @property {HistoryRecord[]} records
 */

/**
 * @typedef {{ member: string, zone?: string, state: string, from: string, to: string | null }}
 *   MemberPeriod
 * @typedef {Exit & { time: string, type: string, member: string, zone?: string, app?: string,
 *   service?: string, lock?: string, group?: string, cause?: string, evidence?: Case,
 *   attachment?: number }} HistoryRecord
 */

/**
 * @typedef {object} Testimony
 * @property {string} by
 * @property {boolean} asked
 * @property {string} finding
 * @property {string | null} [silence]
 * @property {string} at
 * @property {number} after_ms
 * @property {number} weight
 */

/**
 * @typedef {object} Case
 * @property {number} instance
 * @property {number} view
 * @property {string} at
 * @property {boolean} removed
 * @property {string} reason
 * @property {string | null} [asked_at]
 * @property {number} took_ms
 * @property {Testimony[]} testimonies
 */

/**
 * @typedef {{ since: string, testimonies: Testimony[] }} Hearing
 * @typedef {{ suspicion?: { accusers: string[] } | null, hearing?: Hearing | null, cases: Case[] }}
 *   Evidence
 */

/**
 * @typedef {object} Endpoint
 * @property {string} member
 * @property {string} app
 * @property {string} address
 * @property {number} port
 * @property {string[]} tags
 * @property {string | null} zone
 * @property {string} health
 * @property {string} reason
 * @property {string} note
 * @property {boolean} retained
 */

/**
 * @typedef {{ name: string, endpoints: Endpoint[], stale: boolean }} Service
 * @typedef {object} PastHolder
 * @property {string} member
 * @property {string} [worker]
 * @property {number} token
 * @property {string} since
 * @property {string} until
 * @property {string} reason
 */

/**
 * @typedef {{ member: string, app: string | null, priority?: number, detail?: string }} Waiter
 * @typedef {{ reason: string, detail: string }} Failure
 * @typedef {object} Lock
 * @property {string} name
 * @property {{ member: string, app: string | null } | null} holder
 * @property {number | null} token
 * @property {string | null} since
 * @property {string} value
 * @property {number} waiting
 * @property {string} known_since
 * @property {string} [paused_until]
 * @property {LockRun} [last_run]
 * @property {LockAction[]} [actions]
 * @property {(Failure & { token: number })[]} [failures]
 * @property {PastHolder[]} [past]
 */

/**
 * @typedef {{ time: string, member: string, state: string, status?: number }} LockRun
 * @typedef {object} LockAction
 * @property {string} type
 * @property {string} time
 * @property {string} [member]
 * @property {string} [user]
 * @property {string} [to]
 * @property {number} [pause_ms]
 */

/**
 * @typedef {object} Shard
 * @property {number} shard
 * @property {string} state
 * @property {string | null} worker
 * @property {string | null} member
 * @property {number | null} token
 * @property {string} since
 * @property {PastHolder[]} [past]
 */

/**
 * @typedef {{ name: string, count: number, workers: number, owned: number, moving: number,
 *   reserved: number, unowned: number, failing?: number }} ShardGroup
 * @typedef {{ name: string, member: string, state: string, shards: number }} ShardWorker
 * @typedef {{ name: string, count: number, workers: ShardWorker[], shards: Shard[],
 *   known_since: string, failing?: FailingShard[] }} ShardTable
 * @typedef {Failure & { shard: number, failures: number, member: string, time: string }}
 *   FailingShard
 */

/**
 * @typedef {{ name: string, zone: string | null, state: string, rtt_us: (number | null)[] }} RttRow
 * @typedef {{ from: string | null, to: string | null, median_us: number | null,
 *   max_us: number | null, pairs: number, lost: number }} RttZonePair
 * @typedef {{ measured: string, total: number, members: RttRow[], zones: RttZonePair[] }} Rtt
 */

export {};
