/** This module makes a partition of a virtual cluster lose its majority, and recovers it. */

import { sleep } from "../../lib/base/time/clock.ts";
import { assessPartition, requestRecovery } from "../../lib/cli/cluster/partition_recovery.ts";
import { managerCaller } from "../../lib/cli/shared/managers_client.ts";
import { raftGroupName } from "../../lib/broker/replicas/replica_manifest.ts";
import type { TopicPartition } from "../../lib/client/consumer/consumer_options.ts";
import type { ClientProcess } from "../../lib/verify/sim/deployment/clients.ts";
import type { Deployment } from "../../lib/verify/sim/deployment/deployment.ts";
import type { Machine } from "../../lib/verify/sim/deployment/machine.ts";

function recordOf({ metadata }: Deployment, { topic, partition }: TopicPartition) {
  return metadata!.topics.get(topic)!.partitions[partition];
}

/** Restarts machines without their files of a partition. */
export function destroyReplicas(
  deployment: Deployment,
  partition: TopicPartition,
  machines: readonly Machine[],
): void {
  const group = raftGroupName(recordOf(deployment, partition));
  for (const machine of machines) {
    const { directory } = machine.storedGroups().find(({ identity }) => identity?.group === group)!;
    deployment.crash(machine, "kill", 200);
    machine.disk.removeDurably(directory);
    machine.damaged.add(group);
  }
}

/** Repeats `trilog cluster recover --accept-loss`, which is refused until the loss is known. */
export async function recoverWithLoss(
  { client, clock, deployment }: ClientProcess,
  partition: TopicPartition,
): Promise<void> {
  const { epoch } = recordOf(deployment, partition);
  const callManager = managerCaller(client.managers);
  while (recordOf(deployment, partition).epoch === epoch) {
    await sleep(clock, 200);
    await assessPartition(callManager, client.rpc, partition, new AbortController().signal, clock)
      .then((assessment) => requestRecovery(callManager, assessment, client.newRequestId()))
      .catch(() => {});
  }
}
