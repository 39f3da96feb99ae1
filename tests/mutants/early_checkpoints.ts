/** These mutants affect the checkpoints that internal logs take before a segment is full. */

import type { Mutant } from "./mutant.ts";

const SNAPSHOTS = "lib/consensus/multiraft/snapshots";
const EARLY = `${SNAPSHOTS}/early_checkpoints.ts`;
const POLICY = "lib/coordinator/checkpoint_policy.ts";
const RULES = ["tests/consensus/multiraft/early_checkpoints_test.ts"];
const COORDINATORS = ["tests/coordinator/early_checkpoints_test.ts"];

export const earlyCheckpointMutants: readonly Mutant[] = [
  {
    name: "early-checkpoint-blocks-on-a-slow-disk",
    file: EARLY,
    find: "if (risksElections()) return false;",
    put: "",
    breaks: "All replicas block for three long syncs at once, and their groups elect new leaders.",
    killers: RULES,
  },
  {
    name: "interrupted-trim-causes-a-warning",
    file: `${SNAPSHOTS}/checkpoints.ts`,
    find: "Math.max(this.store.firstIndex() - 1, this.durableBase?.index ?? 0)",
    put: "this.store.firstIndex() - 1",
    breaks: "An ordinary restart warns of a snapshot that does not belong to its log.",
    killers: RULES,
  },
  {
    name: "early-checkpoint-forgets-deleted-topics",
    file: "lib/server/manager.ts",
    find: "logTimeMs >= lapseAtMs",
    put: "true",
    breaks: "After a restart, a Kafka client creates a topic again that has just been deleted.",
    filter: "remember a deleted topic",
    killers: COORDINATORS,
  },
  {
    name: "checkpoint-forgets-evicted-keys",
    file: "lib/apps/kv/machine.ts",
    find: "levelOf(context) >= EVICTED_KEYS_LEVEL",
    put: "false",
    breaks: "After a restart, the watch of a quiet prefix cannot resume.",
    killers: ["tests/apps/kv/revision_gaps_test.ts"],
  },
  {
    name: "early-checkpoint-comes-late",
    file: EARLY,
    find: "replayedBytes > this.thresholdBytes",
    put: "replayedBytes > 2 * this.thresholdBytes",
    breaks: "A restart replays more than twice the threshold.",
    killers: ["tests/verify/sim/checkpoint_bounds_test.ts"],
  },
  {
    name: "early-checkpoint-ignores-its-size",
    file: EARLY,
    find: "Math.max(this.options.minLogBytes, this.options.checkpoints.newestBytes)",
    put: "this.options.minLogBytes",
    breaks: "A large state is written again for every few MiB of log.",
    killers: RULES,
  },
  {
    name: "early-checkpoint-keeps-expired-state",
    file: EARLY,
    find: "this.isOversized = this.hasShrunk();",
    put: "",
    breaks: "Every start of a quiet server loads results that have long expired.",
    killers: RULES,
  },
  {
    name: "early-checkpoint-keeps-a-long-log",
    file: EARLY,
    find: "keptBytes > 2 * this.thresholdBytes",
    put: "false",
    breaks: "The full segments of an earlier release stay on a quiet server for good.",
    killers: RULES,
  },
  {
    name: "early-checkpoint-during-a-jump",
    file: EARLY,
    find: " || this.options.hasBackdatedEntries() ||",
    put: " ||",
    breaks: "A trim deletes backdated entries, so their backoffs and waits end early.",
    killers: RULES,
  },
  {
    name: "early-checkpoint-outruns-a-follower",
    file: EARLY,
    find: "match < checkpoints.newestIndex &&",
    put: "match < 0 &&",
    breaks: "A follower that is catching up needs one snapshot after the other.",
    killers: RULES,
  },
  {
    name: "early-checkpoint-forgets-a-trim",
    file: EARLY,
    find: "if (!this.hasChecked) checkpoints.resumeTrimToPrevious();",
    put: "",
    breaks: "Each stop of a cluster can leave another segment and checkpoint behind.",
    killers: RULES,
  },
  {
    name: "early-checkpoint-leaves-a-group-quiescent",
    file: "lib/consensus/multiraft/replica.ts",
    find: "onStored: () => this.onCheckpointStored(),",
    put: "onStored: () => this.earlyCheckpoints?.onStored(),",
    breaks: "An idle cluster keeps the segments that its last checkpoint has replaced.",
    killers: RULES,
  },
  {
    name: "early-checkpoint-blocks-a-full-segment",
    file: `${SNAPSHOTS}/checkpoints.ts`,
    find: "return this.isForced && applied >",
    put: "return false && applied >",
    breaks: "A stalled history lets the log of its coordinator grow without a limit.",
    killers: RULES,
  },
  {
    name: "early-checkpoint-ignores-the-history",
    file: POLICY,
    find: "areCopied() && areOutdated(logTimeMs)",
    put: "areOutdated(logTimeMs)",
    breaks: "A restart loses the errors and steps of jobs that their history had not copied.",
    killers: COORDINATORS,
  },
  {
    name: "early-checkpoint-ignores-passed-rates",
    file: POLICY,
    find: "areCopied() && areOutdated(logTimeMs)",
    put: "areCopied()",
    breaks: "A clean restart of a whole cluster gives every key a new allowance.",
    killers: COORDINATORS,
  },
  {
    name: "stop-checkpoint-skips-the-flush",
    file: "lib/broker/broker.ts",
    find: "await this.coordinators.flushHistories(checkpoints.preparationLeftMs);",
    put: "",
    breaks: "A server that stops under load drops its checkpoints, and replays its logs.",
    killers: COORDINATORS,
  },
  {
    name: "stop-checkpoints-share-the-time",
    file: "lib/consensus/multiraft/replica.ts",
    find: "checkpoints.suspendWriting();",
    put: "",
    breaks: "The deadline of a stop interrupts all checkpoints instead of the last ones.",
    killers: RULES,
  },
];
