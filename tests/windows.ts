/**
 * The windows and states that the first comments of files name in lists, and the test of each. A row
 * is the beginning of an item, a file of tests, and the beginning of the test's name there.
 */

export interface TestedList {
  /** Path in lib. */
  readonly source: string;
  /** The line above the list begins so. */
  readonly title: string;
  readonly rows: readonly (readonly [item: string, file: string, test: string])[];
}

const MULTIRAFT = "consensus/multiraft";
const LEADERLESS = `${MULTIRAFT}/leaderless_test.ts`;
const BEATS = `${MULTIRAFT}/heartbeat_coalescing_test.ts`;
const SNAPSHOTS = `${MULTIRAFT}/snapshots_test.ts`;
const CHECKPOINTS = `${MULTIRAFT}/checkpoints_test.ts`;
const DIVERGENCE = `${MULTIRAFT}/divergence_test.ts`;
const REPAIR = `${MULTIRAFT}/repair_test.ts`;
const MENDING = "consensus/storage/segment_repair_test.ts";
const IDENTITY = "consensus/storage/identity_test.ts";
const ROLLED_BACK = "consensus/node/rolled_back_test.ts";
const JOIN = "consensus/node/member_plan_test.ts";
const MEMBERS = "consensus/node/members_test.ts";
const NODE = "consensus/node/node_test.ts";
const ALONE = "consensus/node/single_node_recovery_test.ts";
const CRASHPOINTS = "crashpoints/crashpoints_test.ts";
const HOSTING = "queue/broker/hosting_crash_test.ts";
const HEARTBEATS = "queue/metadata/heartbeats_test.ts";
const REMOVAL = "queue/consumer_groups/removal_test.ts";

const CLAIMS = "what was promised counts within its term, and against what the log was opened with";
const NO_CLAIM = "a claim about this start's own promises, or those of an earlier life";
const FULL_DISK = "a disk that is full when a snapshot";
const SAMPLED = "a node crashes at sampled disk operations";
const HALFWAY =
  "interrupted anywhere, no node starts on half of it, and the same again finishes it";
const SECOND = "a second blank node takes the place of a silent first one";
const OLD_OFFSETS = "offsets of a deleted group are deleted, those of a later group of its name";

export const TESTED_LISTS: readonly TestedList[] = [
  {
    source: "consensus/multiraft/heartbeat_coalescing.ts",
    title: "Windows, and",
    rows: [
      ["a leader's replica is closed (quar", LEADERLESS, "followers of a quiescent group hear at"],
      [
        "the same, `gone` is lost, other",
        LEADERLESS,
        "followers notice that a beat no longer names",
      ],
      ["the same, no other group", LEADERLESS, "followers notice missing beats while other"],
      ["the same, just after it woke", LEADERLESS, "a leader's replica that is closed just after"],
      ["`quiesce` is lost", LEADERLESS, "a request for rest that one follower misses"],
      ["`quiesce` arrives", LEADERLESS, "a process without the group answers a request"],
      ["a follower's replica is closed", LEADERLESS, "a group does not rest on a follower whose"],
      ["a follower's state differs", DIVERGENCE, "a follower with another state does not rest"],
      ["a leader steps down", LEADERLESS, "members rest again under a new leader after"],
      ["a process restarts", LEADERLESS, "a quiescent leader's process that returns before"],
      ["frames of the process", BEATS, "with lost, repeated and reordered frames"],
      ["a leader's replica is closed because", LEADERLESS, "a group that ends on one node after"],
    ],
  },
  {
    source: "consensus/multiraft/checkpoints.ts",
    title: "A crash or a full disk",
    rows: [
      ["crash while a checkpoint", CHECKPOINTS, "a crash at any moment of a checkpoint"],
      ["crash while a snapshot", SNAPSHOTS, "a crash while a snapshot arrives"],
      ["crash between storing", SNAPSHOTS, "a snapshot stored but not adopted at a crash"],
      ["crash after it was adopted", CRASHPOINTS, SAMPLED],
      ["no room to begin", SNAPSHOTS, FULL_DISK],
      ["no room to adopt", SNAPSHOTS, FULL_DISK],
      ["a file does not read back", SNAPSHOTS, "a snapshot that arrives and does not read back"],
      [
        "crash during a trim",
        "consensus/node/stored_states_test.ts",
        "the log before a checkpoint",
      ],
      ["a noted base rots", CHECKPOINTS, "a state that a trim has noted is needed before"],
      ["no room for a checkpoint", SNAPSHOTS, "a trim that the disk has no room to note"],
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
      ["not above what this start", ROLLED_BACK, NO_CLAIM],
      ["not above the rejoin fence", ROLLED_BACK, NO_CLAIM],
    ],
  },
  {
    source: "consensus/multiraft/divergence.ts",
    title: "Between a checkpoint",
    rows: [
      ["the state here, or", DIVERGENCE, "no log begins behind a state that others"],
      ["the third lacks", DIVERGENCE, "the third of three decides behind the log"],
      ["members do not answer", DIVERGENCE, "a trim goes up to the last confirmed state"],
      ["more than one other", DIVERGENCE, "a trim of each of five replicas waits"],
      ["a crash", DIVERGENCE, "a trim that waited when the process ended"],
    ],
  },
  {
    source: "consensus/multiraft/repair.ts",
    title: "Steps, and",
    rows: [
      ["a read fails", MENDING, "damage in the newest segment closes it"],
      ["the segment is walked", MENDING, "whatever stretch of a closed segment is damaged"],
      ["`entriesWanted`", REPAIR, "rot that only a silent member could mend waits"],
      ["`entries`", REPAIR, "entries of another term mend nothing"],
      ["the entries wait", MENDING, "a crash anywhere in a repair"],
      ["no room", REPAIR, "a leader that has no room for a repaired segment"],
      ["the log changed", MENDING, "entries that were replaced while a repair was"],
      ["every member has none", REPAIR, "rot of which no member has a copy ends the replica"],
      ["the same, for a follower's", REPAIR, "rot in entries that are not committed, and that"],
      ["the same, where compaction", REPAIR, "rot of which no member has a copy ends no replica"],
      ["the same, and without", REPAIR, "a lone voter with rot that a learner cannot mend"],
      ["a member is silent", REPAIR, "rot that only a silent member could mend waits"],
      ["a leader has asked", REPAIR, "a leader hands over where only a log that begins behind"],
      [
        "the same, twice or more",
        REPAIR,
        "a leader that can commit nothing for its rot hands over",
      ],
    ],
  },
  {
    source: "consensus/node/member_plan.ts",
    title: "States of a name",
    rows: [
      ["free", JOIN, "a name that no member has is not taken in"],
      ["one learner", JOIN, "an invited name is taken in as a learner, then"],
      ["held by a voter H", JOIN, "a voter at its known address needs nothing, one"],
      ["held by H", JOIN, "an identity that is alive keeps its place"],
      ["held by H", JOIN, "a wiped node is taken in as a learner while"],
      ["H silent, learner B", JOIN, "a learner waits until it has caught up, then"],
      ["H silent, learner B", MEMBERS, "a holder that returns before the swap keeps"],
      ["H silent, learner B", JOIN, SECOND],
      ["H silent, learner B", JOIN, SECOND],
      [
        "one learner, no voter; a command",
        "consensus/node/members_test.ts",
        "an equal server replaces a member",
      ],
      ["any", MEMBERS, "a name is removed with all its identities"],
      ["any, leader changes", MEMBERS, "the next leader goes on with a learner"],
      ["joint", JOIN, "nothing is begun while a joint configuration"],
    ],
  },
  {
    source: "consensus/storage/identity.ts",
    title: "What a start finds",
    rows: [
      ["nothing", "consensus/node/bootstrap_test.ts", "three blank nodes found one cluster"],
      ["identity without a cluster", IDENTITY, "founding, cluster and what is known of peers"],
      ["identity with a cluster, no", CRASHPOINTS, SAMPLED],
      ["the same, a log that was never", CRASHPOINTS, SAMPLED],
      ["identity with a cluster, group", NODE, "a member that returns at another address"],
      ["the same, log rotted", NODE, "a node whose groups are gone returns blank"],
      ["the same, no peers", NODE, "a node that is alone and whose group is gone"],
      ["no identity, groups", IDENTITY, "a fencing that a crash interrupts is finished"],
      ["no identity and groups", IDENTITY, "groups without an identity are an error"],
    ],
  },
  {
    source: "consensus/node/single_node_recovery.ts",
    title: "After a crash behind",
    rows: [
      ["the log is copied", ALONE, HALFWAY],
      ["identity moved", ALONE, HALFWAY],
      ["old log moved", ALONE, HALFWAY],
      ["new identity stored", ALONE, HALFWAY],
    ],
  },
  {
    source: "queue/broker/hosting_notes.ts",
    title: "Steps, their order",
    rows: [
      ["make", HOSTING, "a creation that a crash cuts short leaves nothing"],
      ["quarantine", HOSTING, "a replica that a killed process fenced stays fenced"],
      ["begin again", HOSTING, "a fenced replica begins again in one step"],
      ["remove", HOSTING, "a removal that a crash cuts short is finished"],
      ["give up", HOSTING, "an epoch that is given up is there or set aside"],
      ["next epoch", HOSTING, "the next epoch's copy counts from one moment on"],
      ["report of the founding", HEARTBEATS, "a founding is recorded once its broker hosts"],
      ["the broker returns without", HEARTBEATS, "a founder that returns under a new identity"],
      ["the broker returns with", HOSTING, "a replica that the managers have recorded and"],
      ["a founder is moved", "queue/broker/reconcile_test.ts", "a founder that is moved away from"],
      ["two founders", "queue/metadata/recoveries_test.ts", "a partition two of whose founders"],
    ],
  },
  {
    source: "queue/metadata/group_removal.ts",
    title: "A crash or a delay",
    rows: [
      [
        "before `groups.delete`",
        "queue/metadata/machine_test.ts",
        "a request that is repeated gets",
      ],
      ["after it, before", REMOVAL, OLD_OFFSETS],
      ["a group of that name", REMOVAL, OLD_OFFSETS],
      ["a late claim", "queue/partition/machine_test.ts", "a group begins without an offset where"],
    ],
  },
];
