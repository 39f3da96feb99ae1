/** These mutants keep a cluster from freeing space on a full disk, or make it delete too much. */

import type { Mutant } from "./mutant.ts";

const SPARE = "lib/consensus/storage/disks/spare_disk.ts";
const GROUP = "lib/broker/space/group_space.ts";
const RETENTION = "lib/broker/retention/retention.ts";
const spareKillers = ["tests/consensus/storage/spare_disk_test.ts"];
const killers = ["tests/broker/disk_space_slow_test.ts"];

export const fullDiskMutants: readonly Mutant[] = [
  {
    name: "file-in-use-counts-as-full-disk",
    file: "lib/consensus/multiraft/replica.ts",
    find: "return lacksSpace(this.writes.refusal);",
    put: "return this.writes.blocked;",
    breaks: "A virus scanner makes a broker delete by an outdated retention time.",
    killers: ["tests/broker/unconfirmed_retention_test.ts"],
  },
  {
    name: "any-write-takes-cleanup-space",
    file: SPARE,
    find: "this.targetBytes * KEPT_SHARE[purpose]",
    put: "0",
    breaks: "A follower that catches up leaves no space for a trim.",
    killers: spareKillers,
  },
  {
    name: "leader-ignores-full-followers",
    file: GROUP,
    find: "if (hasSpace && hasMajority) return null;",
    put: "if (hasSpace) return null;",
    breaks: "New messages block the logs of a majority, so that no later entry commits.",
    killers,
    filter: "majority",
  },
  {
    name: "local-deletion-skips-compacted-logs",
    file: RETENTION,
    find: "if (replica.diskFull) return this.freeDiskSpace(partition, settings, nowMs);",
    put: "if (replica.diskFull && machine.compactedBatches.isEmpty) " +
      "return this.freeDiskSpace(partition, settings, nowMs);",
    breaks: "Without a spare file, one delayed job keeps a lower limit from freeing space.",
    killers,
    filter: "without a spare file",
  },
  {
    name: "full-follower-waits-for-confirmation",
    file: "lib/broker/retention/log_starts.ts",
    find: "replica.checkpoints.trimBehindLeader(firstIndex);",
    put: "",
    breaks: "A follower that restarts on a full disk never catches up.",
    killers,
    filter: "too far behind",
  },
];
