/** A partition goes on from what is left of it, as `trilog cluster recover` does it. */

import { raftGroup } from "../../../queue/broker/hosting_notes.ts";
import { canElect } from "../../../queue/metadata/survivors.ts";
import {
  clusterStatusMethod,
  nextEpochOffset,
  recoverPartitionMethod,
} from "../../../queue/protocol/mod.ts";
import { survivorsOf } from "../../explain/stuck.ts";
import type { ClientProcess } from "./clients.ts";
import type { Deployment } from "./deployment.ts";
import type { PartitionGroup } from "./options.ts";
import type { Reference } from "./reference.ts";

/** Time for an answer of the managers, and of a broker. */
const REQUEST_MS = 5_000;
const SURVEY_MS = 3_000;

/** Recovers a partition that can elect no leader, however long that takes. */
export function recoverPartition(
  environment: ClientProcess,
  deployment: Deployment,
  reference: Reference,
  lost: PartitionGroup,
): Promise<void> {
  // A refusal may end: the managers may still think that the others are sound.
  return environment.untilDone(() => tryRecovery(environment, deployment, reference, lost));
}

/** Whether the partition goes on, or has nothing to lose. */
async function tryRecovery(
  { client }: ClientProcess,
  deployment: Deployment,
  reference: Reference,
  { topic, partition, group }: PartitionGroup,
): Promise<boolean> {
  const consistency = "linearizable" as const;
  const status = await client.managers.request(clusterStatusMethod, { consistency }, REQUEST_MS);
  const found = status.partitions.find((one) => one.topic === topic && one.partition === partition);
  if (found === undefined || raftGroup(found) !== group) return true;
  const survivors = await survivorsOf(
    found,
    status.brokers,
    client.askServer.bind(client),
    SURVEY_MS,
  );
  // What the lost ones had sent may still arrive: then the next look shows something else.
  if (canElect(survivors)) return deployment.leader(group) !== null;
  if (survivors.length === 0) return false;
  const { epoch } = found;
  const [{ endOffset, replicaId, quorums }] = survivors;
  // What the survivor has may be lost from its end on, also where the answer does not return.
  const lostMs = deployment.scheduler.nowMs + REQUEST_MS;
  reference.noteRecovery(topic, partition, endOffset, lostMs);
  const requestId = client.newRequestId();
  const known = Math.max(found.endOffset, ...survivors.map((one) => one.endOffset));
  const what = { requestId, topic, partition, epoch };
  const wish = {
    ...what,
    survivor: replicaId,
    endOffset: nextEpochOffset(endOffset, known),
    quorums,
  };
  await client.managers.request(recoverPartitionMethod, wish, REQUEST_MS);
  return true;
}
