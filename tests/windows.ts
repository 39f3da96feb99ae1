/**
 * This module maps the failure cases and states that some files list in their opening comments to
 * the tests that cover them. A "window" is an interval in which a crash or a lost message can
 * occur. Each row holds the start of a list item, a test file, and the start of the test's name.
 */

export interface TestedList {
  /** The path of the source file, relative to lib. */
  readonly source: string;
  /** The start of the line that introduces the list. */
  readonly title: string;
  readonly rows: readonly (readonly [item: string, file: string, test: string])[];
}

const MULTIRAFT = "consensus/multiraft";
const LEADERLESS = `${MULTIRAFT}/leaderless_test.ts`;
const COALESCING = `${MULTIRAFT}/heartbeat_coalescing_test.ts`;
const SNAPSHOTS = `${MULTIRAFT}/snapshots_test.ts`;
const CHECKPOINTS = `${MULTIRAFT}/checkpoints_test.ts`;
const DIVERGENCE = `${MULTIRAFT}/divergence_test.ts`;
const REPAIR = `${MULTIRAFT}/repair_test.ts`;
const SEGMENT_REPAIR = "consensus/storage/segment_repair_test.ts";
const IDENTITY = "consensus/storage/identity_test.ts";
const ROLLED_BACK = "consensus/node/rolled_back_test.ts";
const JOIN = "consensus/node/member_plan_test.ts";
const MEMBERS = "consensus/node/members_test.ts";
const NODE = "consensus/node/node_test.ts";
const SINGLE_NODE = "consensus/node/single_node_recovery_test.ts";
const CRASHPOINTS = "crashpoints/crashpoints_test.ts";
const HOSTING = "queue/broker/hosting_crash_test.ts";
const HEARTBEATS = "queue/metadata/heartbeats_test.ts";
const REMOVAL = "queue/consumer_groups/removal_test.ts";

const CLAIMS = "a claim is checked within its term, against the";
const NO_CLAIM = "a claim about promises of this start or of";
const FULL_DISK = "a disk that is full when a snapshot";
const SAMPLED = "a node crashes at sampled disk operations";
const INTERRUPTED = "after an interruption at any step no node starts";
const SECOND = "a second empty node replaces an unreachable first one,";
const OLD_OFFSETS = "offsets of a deleted group are deleted, those of a later group of its name";

export const TESTED_LISTS: readonly TestedList[] = [
  {
    source: "consensus/multiraft/heartbeat_coalescing.ts",
    title: "Failure cases, and",
    rows: [
      [
        "The leader's replica is closed (it",
        LEADERLESS,
        "followers of a quiescent group are notified at once",
      ],
      [
        "That `gone` is lost, and other",
        LEADERLESS,
        "followers notice that the digest no longer includes one",
      ],
      [
        "That `gone` is lost, and no",
        LEADERLESS,
        "followers notice missing coalesced heartbeats while other frames of",
      ],
      [
        "The leader's replica is closed after",
        LEADERLESS,
        "a leader's replica that is closed just after",
      ],
      ["`quiesce` is lost", LEADERLESS, "a request to quiesce that one follower misses leaves"],
      [
        "`quiesce` reaches a process",
        LEADERLESS,
        "a process without the group responds to a request",
      ],
      ["A follower's replica is", LEADERLESS, "a group does not quiesce with a follower whose"],
      ["A follower's state has", DIVERGENCE, "a follower with a different state does not quiesce"],
      ["A quiescent leader steps", LEADERLESS, "members quiesce again under a new leader after a"],
      [
        "A process restarts within",
        LEADERLESS,
        "a quiescent leader's process that restarts within a timeout",
      ],
      [
        "Coalesced heartbeats or replies",
        COALESCING,
        "quiescent groups stay available despite lost, duplicated and reordered",
      ],
      [
        "The leader's replica is closed because",
        LEADERLESS,
        "a group that is deleted on one node after",
      ],
    ],
  },
  {
    source: "consensus/multiraft/checkpoints.ts",
    title: "A crash or a full disk",
    rows: [
      ["Crash while a checkpoint", CHECKPOINTS, "a crash at any moment of a checkpoint"],
      ["Crash while a snapshot", SNAPSHOTS, "a crash while a snapshot arrives"],
      ["Crash after a snapshot", SNAPSHOTS, "a snapshot stored but not adopted at a crash"],
      ["Crash after the log", CRASHPOINTS, SAMPLED],
      ["No space to begin,", SNAPSHOTS, FULL_DISK],
      ["No space to adopt", SNAPSHOTS, FULL_DISK],
      ["A file does not", SNAPSHOTS, "a received snapshot that does not read back as"],
      [
        "Crash during a trim",
        "consensus/node/stored_states_test.ts",
        "the log before a checkpoint",
      ],
      ["A newly recorded base", CHECKPOINTS, "a checkpoint that a trim has recorded as the"],
      ["No space for a", SNAPSHOTS, "a trim that cannot be recorded on a full"],
    ],
  },
  {
    source: "consensus/multiraft/acknowledged.ts",
    title: "Verdicts on a claim",
    rows: [
      ["t < T", ROLLED_BACK, CLAIMS],
      ["t = T, l < m", ROLLED_BACK, CLAIMS],
      ["t = T, l >= m", ROLLED_BACK, CLAIMS],
      ["t > T", ROLLED_BACK, CLAIMS],
      ["The claim is not above what", ROLLED_BACK, NO_CLAIM],
      ["The claim is not above the", ROLLED_BACK, NO_CLAIM],
    ],
  },
  {
    source: "consensus/multiraft/divergence.ts",
    title: "Between a checkpoint",
    rows: [
      ["The local state or", DIVERGENCE, "no log is trimmed to a state that others"],
      ["The third replica is", DIVERGENCE, "the third replica decides even if it is behind"],
      ["Members do not respond,", DIVERGENCE, "a trim stops at the last confirmed state and"],
      ["A quorum needs more", DIVERGENCE, "a trim of each of five replicas waits"],
      ["The process crashes", DIVERGENCE, "after a restart, the next trim asks again for"],
    ],
  },
  {
    source: "consensus/multiraft/repair.ts",
    title: "Steps, and",
    rows: [
      ["A read fails, and", SEGMENT_REPAIR, "damage in the newest segment closes it"],
      ["The segment is scanned", SEGMENT_REPAIR, "the entries of any corrupt range in a closed"],
      [
        "The scan fails, because",
        "consensus/multiraft/deferred_rebuild_test.ts",
        "a voter with an unreadable sector fails only when",
      ],
      ["The entries are requested", REPAIR, "a replica waits for the only member that could"],
      ["The response is validated", REPAIR, "entries of another term are not used for a"],
      ["The entries are buffered,", SEGMENT_REPAIR, "a crash anywhere in a repair"],
      ["There is no space", REPAIR, "a leader without space for a repaired segment transfers"],
      ["The log has changed", SEGMENT_REPAIR, "entries that were replaced during a repair"],
      ["No member has the entries", REPAIR, "a replica fails if no member has its corrupt"],
      ["No member has a", REPAIR, "a follower survives corruption in uncommitted entries that no"],
      [
        "No member has the entries, but",
        REPAIR,
        "a replica survives corrupt entries that no member has",
      ],
      [
        "No member has the entries, and",
        REPAIR,
        "a single voter keeps running with corruption that a",
      ],
      ["A member does not", REPAIR, "a replica waits for the only member that could"],
      ["A leader has completed 2,", REPAIR, "a leader transfers leadership if only a log trimmed"],
      [
        "A leader has completed two",
        REPAIR,
        "a leader that cannot commit because of corruption transfers",
      ],
    ],
  },
  {
    source: "consensus/node/member_plan.ts",
    title: "States of a name",
    rows: [
      ["The name is free", JOIN, "a name that no member has is not admitted"],
      ["The name has one", JOIN, "an invited name is admitted as a learner, then"],
      ["H sends a request", JOIN, "a voter at its known address needs no change,"],
      ["B requests the name and H was", JOIN, "an identity that is alive keeps its name"],
      ["B requests the name and H has", JOIN, "a wiped node is admitted as a learner while"],
      ["H is unreachable and", JOIN, "a learner waits until it has caught up, then"],
      ["H becomes reachable again", MEMBERS, "a holder that returns before the swap keeps"],
      ["H is unreachable, learner", JOIN, SECOND],
      ["H and learner B", JOIN, SECOND],
      [
        "A command names a",
        "consensus/node/members_test.ts",
        "an interchangeable server replaces a member whether it joins",
      ],
      ["`member remove NAME` is", MEMBERS, "a name is removed with all its identities"],
      ["The leader changes in", MEMBERS, "the next leader continues with a learner that repeats"],
      ["The membership is joint", JOIN, "no change starts while a joint configuration is in"],
    ],
  },
  {
    source: "consensus/storage/identity.ts",
    title: "At startup, the content of the disk",
    rows: [
      [
        "If the directory is empty",
        "consensus/node/bootstrap_test.ts",
        "three empty nodes bootstrap one cluster with all of",
      ],
      [
        "If the identity has no cluster",
        IDENTITY,
        "the bootstrap record, the cluster and the peer",
      ],
      ["If the identity has a cluster but", CRASHPOINTS, SAMPLED],
      ["In the same case with a log", CRASHPOINTS, SAMPLED],
      ["If the identity has a cluster and", NODE, "a member that returns at another address"],
      ["If that log is corrupt", NODE, "a node whose groups are gone restarts empty under"],
      ["In the same case without peers", NODE, "a node that is alone and whose group is gone"],
      [
        "If there are groups but no identity, and",
        IDENTITY,
        "a quarantine that a crash interrupts is completed",
      ],
      [
        "If there are groups but no identity and",
        IDENTITY,
        "groups without an identity are an error",
      ],
    ],
  },
  {
    source: "consensus/node/single_node_recovery.ts",
    title: "A crash after each step",
    rows: [
      ["The log is copied", SINGLE_NODE, INTERRUPTED],
      ["The identity is moved", SINGLE_NODE, INTERRUPTED],
      ["The old log is", SINGLE_NODE, INTERRUPTED],
      ["The new identity is", SINGLE_NODE, INTERRUPTED],
    ],
  },
  {
    source: "queue/broker/replicas/replica_manifest.ts",
    title: "Crash windows, with the order",
    rows: [
      ["Creation", HOSTING, "an interrupted creation leaves either nothing"],
      ["Quarantine", HOSTING, "a replica that a killed process quarantined stays"],
      ["A rebuild", HOSTING, "a rebuild is atomic"],
      ["Deletion", HOSTING, "an interrupted deletion is completed"],
      ["Abandoning", HOSTING, "an abandoned epoch is either open or set aside"],
      ["Moving to the next", HOSTING, "the copy for the next epoch takes effect"],
      ["Reporting a bootstrapped", HEARTBEATS, "a bootstrap is recorded once its broker hosts"],
      ["If the broker returns without", HEARTBEATS, "an initial voter that returns under a new"],
      ["If the broker returns with an", HOSTING, "a missing replica that the managers"],
      [
        "If a partition is moved",
        "queue/broker/reconcile_test.ts",
        "an initial member creates its replica",
      ],
      [
        "If two of three",
        "queue/metadata/recoveries_test.ts",
        "a partition whose two other initial voters lost",
      ],
    ],
  },
  {
    source: "queue/coordinator/consumer_groups/state/group_removal.ts",
    title: "Crashes and delays",
    rows: [
      [
        "If `groups.delete` is not",
        "queue/metadata/machine_test.ts",
        "a retried request gets its first result and",
      ],
      ["If the command is", REMOVAL, OLD_OFFSETS],
      ["If a new group", REMOVAL, OLD_OFFSETS],
      [
        "If a delayed claim",
        "queue/partition/machine_test.ts",
        "a group begins without an offset where",
      ],
    ],
  },
];
