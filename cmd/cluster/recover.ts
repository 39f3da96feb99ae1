/** `trilog cluster recover`: the last resort for partitions whose majority is gone for good. */

import { TrilogError } from "../../lib/base/errors.ts";
import { defineCommand } from "../../lib/tools/cli/command.ts";
import { queueFlags } from "../../lib/tools/cli/common_flags.ts";
import { withManagers } from "../../lib/tools/operations/managers_client.ts";
import { recoverPartitions } from "../../lib/tools/operations/partition_recovery.ts";
import { parsePartition } from "../../lib/tools/admin/cluster_view.ts";

export const recover = defineCommand({
  name: "recover",
  summary: "continue partitions that lost their majority for good",
  details: "Only when the lost brokers will never return: what was acknowledged after the\n" +
    "highest offset that --dry-run names is lost. The most complete survivor's log goes on\n" +
    "in a new epoch; old replicas that return are refused and kept aside.",
  examples: [
    "trilog cluster recover --dry-run",
    "trilog cluster recover logs/0 logs/1 --accept-loss",
  ],
  interruption: "graceful",
  positionals: {
    partition: {
      help: "each TOPIC/PARTITION; by default all without a living majority",
      rest: true,
      completion: "partition",
    },
  },
  flags: {
    dryRun: { type: "boolean", help: "say what is known and what may be lost; change nothing" },
    acceptLoss: { type: "boolean", help: "do it" },
    ...queueFlags,
  },
  run: ({ flags, args, json, terminal, signal }) => {
    const { dryRun, acceptLoss } = flags;
    if (dryRun === acceptLoss) {
      throw new TrilogError("usage", "Cannot recover: give either --dry-run or --accept-loss");
    }
    return withManagers(flags, (ask, caller) => {
      const named = args.partition.map(parsePartition);
      return recoverPartitions({ ask, caller, named, acceptLoss, json, terminal, signal });
    });
  },
});
