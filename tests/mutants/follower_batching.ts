/** These mutants affect the follower that receives its entries in batches. */

import type { Mutant } from "./mutant.ts";

const BATCHING = "tests/consensus/multiraft/follower_batching_test.ts";
const DEFERRAL = "tests/consensus/raft/deferral_test.ts";

export const followerBatchingMutants: readonly Mutant[] = [
  {
    name: "overdue-follower-not-noticed",
    file: "lib/consensus/multiraft/follower_batching.ts",
    find: "        if (!isOverdue && !isBatchDue) continue;\n",
    put: "        if (!isBatchDue) continue;\n",
    breaks: "Writes wait for the next batch when the immediate follower hangs.",
    killers: [BATCHING],
  },
  {
    name: "slower-follower-stays-immediate",
    file: "lib/consensus/multiraft/follower_batching.ts",
    find: "    return isSlower ? [other, next] : [next, other];\n",
    put: "    return isSlower ? [next, other] : [next, other];\n",
    breaks: "Every write waits for the slower follower.",
    killers: [BATCHING],
  },
  {
    name: "deferred-entries-compacted",
    file: "lib/consensus/raft/raft.ts",
    find: "  if (core.leadership !== null) sendDeferred(core, core.leadership);\n",
    put: "  if (core.leadership !== null && core.nowMs < 0) sendDeferred(core, core.leadership);\n",
    breaks: "A follower that is a few entries behind receives a whole snapshot.",
    killers: [BATCHING],
  },
  {
    name: "transfer-waits-for-a-batch",
    file: "lib/consensus/raft/leader.ts",
    find: "  sendDeferred(core, leadership);\n",
    put: "  if (core.nowMs < 0) sendDeferred(core, leadership);\n",
    breaks: "A leadership transfer refuses writes until the next batch is due.",
    killers: [BATCHING],
  },
  {
    name: "deferred-beside-a-follower-that-catches-up",
    file: "lib/consensus/raft/deferral.ts",
    find: "    if (other !== follower && other.next <= log.last.index) return false;\n",
    put: "    if (other !== follower && other.next < 0) return false;\n",
    breaks: "Every write waits for a batch while a restarted follower catches up.",
    killers: [DEFERRAL],
  },
  {
    name: "follower-read-waits-for-a-batch",
    file: "lib/consensus/raft/raft.ts",
    find: "core.leadership?.deferredFollower === message.from",
    put: "core.leadership?.deferredFollower === core.id",
    breaks: "A read at the deferred follower waits until the next batch is due.",
    killers: [BATCHING],
  },
  {
    name: "longer-log-waits-for-its-timer",
    file: "lib/consensus/raft/election.ts",
    find: "  if (hasLostLeader || wasTooEarly) core",
    put: "  if (hasLostLeader && wasTooEarly) core",
    breaks: "Failover is slower whenever one follower lags.",
    killers: [BATCHING],
  },
  {
    name: "longer-log-waits-for-a-tick",
    file: "lib/consensus/multiraft/health/campaigns.ts",
    find: "firstLeader !== null || !isShorter(last, raft.last)",
    put: "firstLeader === null || !isShorter(last, raft.last)",
    breaks: "Failover takes up to a tick longer whenever one follower lags.",
    killers: [BATCHING],
  },
  {
    name: "first-write-waits-for-a-heartbeat",
    file: "lib/consensus/multiraft/replica.ts",
    find: "hasAppliedNoop && lastIndex > noopIndex",
    put: "hasAppliedNoop && lastIndex < noopIndex",
    breaks: "Failover takes a heartbeat interval longer if a client finds the new leader quickly.",
    killers: [BATCHING],
  },
];
