/** A broker with all that its port serves, Kafka's protocol included. */

import { raftViewMethod, serveRaftView } from "../consensus/node/raft_view.ts";
import { openingOf } from "../consensus/multiraft/process.ts";
import { replayAhead } from "../consensus/storage/identity.ts";
import { Broker, type BrokerOptions } from "../queue/broker/broker.ts";
import { requireKnownState } from "../queue/broker/replica_start.ts";
import { KafkaGateway } from "../queue/kafka/gateway.ts";
import type { KafkaHost } from "../queue/kafka/host.ts";
import { PartitionMachine } from "../queue/partition/machine.ts";
import { describeEntry, MANAGERS_GROUP } from "./stored_commands.ts";

/** Time for a look at the managers' log. */
const VIEW_MS = 3_000;

/** May come before {@link startBroker}, whose first step takes long after a kill with thousands of logs. */
export function prepareBroker(
  options: Pick<BrokerOptions, "disk" | "name" | "newIdentity" | "maxLevel">,
): Promise<void> {
  return replayAhead(options.disk, openingOf({ ...options, requireKnownState }, "broker"));
}

/** What its port serves beside the broker's own methods. */
export type KafkaSettings = Pick<KafkaHost, "makesTopics" | "logDirectory" | "newRequestId">;

export function startBroker(options: BrokerOptions & KafkaSettings): Broker {
  const broker = Broker.start(options);
  const { mux, peers, host, directory } = broker.process;
  mux.register(
    new KafkaGateway({
      ...options,
      addresses: () => ({ address: broker.address, publicAddress: options.publicAddress }),
      managers: broker.queue.managers,
      // What is stored here proves a level, also while no manager answers.
      level: () => Math.max(broker.level, directory.level),
      levelHeard: broker.registering ?? Promise.resolve(),
      freeBytes: () => options.disk.freeBytes(),
      managersLog: () => {
        const request = { group: MANAGERS_GROUP, after: 0 };
        return broker.queue.managers.request(raftViewMethod, request, VIEW_MS);
      },
      queue: broker.queue,
      groups: broker.queue.groups,
      clusterId: () => directory.cluster,
      topicOf: (groupId) => broker.topicOf(groupId),
      served: (topic, partition) => broker.served(topic, partition),
      leaveFirstLevel: (partition) => broker.leaveFirstLevel(partition),
      hasConnection: (replicaId) => peers.hasConnection(replicaId),
      allows: (principal, right, topic) => broker.access.allows(principal, right, topic),
    }),
  );
  serveRaftView(broker.process, (group, kind, data, index) => {
    const machine = host.replica(group)?.machine;
    const isPartition = machine instanceof PartitionMachine;
    return describeEntry(group, kind, data, isPartition ? machine.baseOffsetOf(index) : null);
  }, (principal, group) => broker.mayReadLog(principal, group));
  return broker;
}
