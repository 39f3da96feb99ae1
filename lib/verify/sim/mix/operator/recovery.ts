/**
 * This module runs `trilog cluster recover --accept-loss` for a partition that a fault has stopped,
 * and records what it may lose.
 */

import { toTrilogError } from "../../../../base/errors.ts";
import {
  type Assessment,
  assessPartition,
  requestRecovery,
} from "../../../../cli/cluster/partition_recovery.ts";
import { managerCaller } from "../../../../cli/shared/managers_client.ts";
import { raftGroupName } from "../../../../broker/replicas/replica_manifest.ts";
import { COORDINATOR_TOPIC, isValuePartition } from "../../../../protocol/mod.ts";
import type { Loss } from "../history.ts";
import type { MixWorld } from "../world.ts";
import { identifiedCall, REQUEST_TIMEOUT_MS, RETRY_DELAY_MS } from "./commands.ts";
import type { ChosenPartition } from "./placement.ts";

/** A loss that is narrowed while the recovery proceeds. */
export type OpenLoss = { -readonly [Field in keyof Loss]: Loss[Field] };

export interface Recovery {
  /** The partition, with its start offset before the fault. */
  readonly stopped: ChosenPartition & { readonly startOffset: number };
  readonly excuse: "unclean_recovery" | "salvage";
  /** The surviving replica has all writes that took effect before this time. */
  readonly fromMs: number;
  /** The voters whose disks still work. The manual has the operator start them first. */
  readonly intactIds?: readonly string[];
  /** Returns whether the partition continues without a recovery after all. */
  isNeedless(): boolean;
  /** Narrows the loss to what the command has announced, once the partition continues. */
  narrow?(loss: OpenLoss, announced: readonly Assessment[]): void;
}

/** Repeats the command until the partition has a leader again, and returns what has happened. */
export async function recoverPartition(world: MixWorld, recovery: Recovery): Promise<string> {
  const { stopped: { topic, partition, record, version }, excuse, fromMs } = recovery;
  const { deployment, history } = world;
  const cause = { startMs: world.nowMs, effectUntilMs: Infinity, outcome: "unknown" as const };
  const loss: OpenLoss = { excuse, topic, partition, fromMs, cause };
  (isValuePartition(recovery.stopped) ? history.valueLosses : history.losses).push(loss);
  const label = `${topic}/${partition}`;
  const end = (outcome: "done" | "refused", text: string) => {
    loss.cause = { ...cause, effectUntilMs: world.nowMs, outcome };
    return `${label} ${text}`;
  };
  const text = await world.throughout("recovery", label, async () => {
    const announced: Assessment[] = [];
    for (;; await world.sleep(RETRY_DELAY_MS)) {
      const { metadata } = deployment;
      if (metadata === null || metadata.version < version) continue;
      const current = metadata.topics.get(topic)?.partitions[partition];
      if (current?.raftGroupId !== record.raftGroupId) return end("done", "is deleted");
      if (current.epoch > record.epoch) {
        if (!deployment.leader(raftGroupName(current))?.replica.status().readReady) continue;
        recovery.narrow?.(loss, announced);
        return end("done", "is recovered");
      }
      if (announced.length === 0 && recovery.isNeedless()) return end("refused", "continues");
      await attempt(world, recovery, announced);
    }
  });
  if (topic !== COORDINATOR_TOPIC) await readAcrossGap(world, recovery);
  return text;
}

/** Reads the partition from its former start, as `trilog verify` does in the manual's last step. */
async function readAcrossGap(world: MixWorld, { stopped }: Recovery): Promise<void> {
  const { operator, history, messages, judge, plan } = world;
  const { topic, partition, startOffset } = stopped;
  const reader = operator.client.reader(topic, partition, { from: startOffset });
  const { error } = await operator.call({ kind: "verify", subject: topic }, async () => {
    const end = await operator.client.offset(topic, partition, "latest");
    // The reads are limited, because an open transaction keeps a reader from the end.
    for (let reads = 0; reader.offset < end && reads < 3; reads += 1) await reader.next();
  });
  const { untilDone, compact } = plan.topics.find(({ name }) => name === topic)!;
  const mayDelete = untilDone || compact || messages.mayHaveExpired(topic, 0);
  const isDeleted = history.calls.some(({ kind, subject }) =>
    subject === topic && /delete|purge/.test(kind)
  );
  const restore = history.losses.find(({ excuse }) => excuse === "restore");
  const excuse = mayDelete ? "retention" : isDeleted ? "deleted_records" : restore?.excuse;
  judge.require(
    error?.code !== "offset_out_of_range" || judge.accepts(excuse),
    "A reader continues behind the gap of an unclean recovery",
    () => error!.message,
  );
}

async function attempt(
  world: MixWorld,
  { stopped, intactIds = [] }: Recovery,
  announced: Assessment[],
): Promise<void> {
  const { client, clock } = world.operator;
  const callManager = managerCaller(client.managers, REQUEST_TIMEOUT_MS);
  // The command is refused until the managers know of the loss, and a broker may not respond.
  const assessment = await Promise.race([
    assessPartition(callManager, client.rpc, stopped, new AbortController().signal, clock),
    world.sleep(4 * REQUEST_TIMEOUT_MS).then(() => null),
  ]).catch((thrown) => {
    if (toTrilogError(thrown).code === "internal") throw thrown;
    return null;
  });
  if (assessment === null || raftGroupName(assessment.status) !== stopped.group) return;
  const isAway = (id: string) => assessment.survivors.every(({ replicaId }) => replicaId !== id);
  if (assessment.status.voters.some((id) => intactIds.includes(id) && isAway(id))) return;
  const request = (requestId: string) => requestRecovery(callManager, assessment, requestId);
  const { outcome } = await identifiedCall(world, "recover", stopped.topic, request);
  if (outcome !== "refused") announced.push(assessment);
}
