/**
 * `trilog cluster drain`, `remove`, `rebalance`: brokers that leave, and the balance of the load.
 */

import { drainBroker, rebalanceBrokers, removeBroker } from "../../lib/tools/admin/brokers.ts";
import { managersCommand } from "../../lib/tools/operations/managers_client.ts";

const brokerArgument = {
  broker: { help: "name of the broker, such as b1", completion: "broker" },
} as const;

export const drain = managersCommand({
  name: "drain",
  summary: "empty a broker: its leaderships first, then its replicas",
  details:
    "Waits until the broker holds nothing. Ctrl-C ends the waiting, not the draining; the\n" +
    "same command again waits on. A drained broker gets no replicas until --cancel.",
  examples: ["trilog cluster drain b1", "trilog cluster drain b1 --cancel"],
  interruption: "graceful",
  positionals: brokerArgument,
  flags: {
    cancel: { type: "boolean", help: "let the broker have replicas again" },
  },
  run: drainBroker,
});

export const remove = managersCommand({
  name: "remove",
  summary: "delete the registration of a broker that holds nothing",
  details: "A broker that was drained, or that died and was replaced. If it starts again, it\n" +
    "is refused and ends; with an empty data directory it may join as a new one.",
  examples: ["trilog cluster remove b1", "trilog cluster remove b4 --json"],
  positionals: brokerArgument,
  run: removeBroker,
});

export const rebalance = managersCommand({
  name: "rebalance",
  summary: "even out replicas and leaders over the brokers",
  details: "Also partitions that were placed by hand. A few are moved at a time. Ctrl-C ends it\n" +
    "after those that are on their way; the same command again goes on.",
  examples: ["trilog cluster rebalance", "trilog cluster rebalance --json"],
  interruption: "graceful",
  run: rebalanceBrokers,
});
