/**
 * This module simulates the work group of a deployment. It creates the workers and performs the
 * final audit.
 */

import { SUSPECT_JOBS_LEVEL } from "../../../base/levels.ts";
import { textOf } from "../../../base/bytes.ts";
import { sleep } from "../../../base/clock.ts";
import type { Prng } from "../../../base/prng.ts";
import type { BatchRecord } from "../../../queue/batch/batch_reader.ts";
import type { WorkTable } from "../../../queue/coordinator/work_groups/table/work_table.ts";
import { raftGroupName } from "../../../queue/broker/replica_manifest.ts";
import { coordinatorPartitionOf } from "../../../queue/client/coordinators.ts";
import { COORDINATOR_TOPIC } from "../../../queue/protocol/mod.ts";
import { type ClientProcess, readAll } from "./clients.ts";
import { type Deployment, numberedNames } from "./deployment.ts";
import { DEAD_LETTERS, type TopicPlan, type WorkPlan } from "./options.ts";
import type { ScannedPartition } from "./reference.ts";
import { type DeadLetter, EARLY_LEASE_MS, WorkChecker } from "./work_checker.ts";
import { EarlyDeliveries } from "../mix/workloads/jobs/early_deliveries.ts";
import { WORK_GROUP, WorkerSlot } from "./workers.ts";
import { CoordinatorPartition } from "../../../queue/coordinator/service/coordinator_partition.ts";

const COORDINATOR_PARTITION = coordinatorPartitionOf(WORK_GROUP);

export class SimulatedWork {
  readonly slots: readonly WorkerSlot[];
  readonly early: EarlyDeliveries | null;
  private readonly checker: WorkChecker;
  private readonly plan: WorkPlan | null;

  constructor(private readonly deployment: Deployment, random: Prng) {
    const { reference, options: { work: plan } } = deployment;
    this.plan = plan;
    // In the worst case, two clocks drift in opposite directions.
    const slowestRate = 1 - 2 * deployment.options.clockError;
    const minLeaseMs = (plan?.leaseMs ?? 0) * slowestRate;
    this.early = plan?.isEarly ? new EarlyDeliveries(deployment, WORK_GROUP) : null;
    this.checker = new WorkChecker(
      minLeaseMs,
      plan?.retries ?? 0,
      () => reference.wasRecovered(COORDINATOR_TOPIC, COORDINATOR_PARTITION),
      () => this.coordinatorTerm(),
      plan?.ordered ?? false,
      EARLY_LEASE_MS * slowestRate,
      !deployment.options.isUpgraded || deployment.options.oldLevel >= SUSPECT_JOBS_LEVEL,
    );
    this.slots = numberedNames("w", plan?.workers ?? 0).map((name) =>
      new WorkerSlot(deployment, name, random.fork(), this.checker, this.early)
    );
  }

  /** The topics that the group needs in addition to its input topics. */
  get topics(): readonly TopicPlan[] {
    return this.plan?.hasDeadLetterTopic ? [DEAD_LETTERS] : [];
  }

  get operations(): Readonly<Record<string, number>> {
    const { deliveryCount: jobs, exhaustedJobs, letters } = this.checker;
    return { jobs, usedUp: exhaustedJobs, letters, ...this.early?.counts };
  }

  /** Applies the settings that a worker cannot set. It retries for as long as faults prevent that. */
  async configure({ client, clock }: ClientProcess): Promise<void> {
    for (let isDone = this.early === null; !isDone; await sleep(clock, 100)) {
      isDone = await client.jobs(WORK_GROUP).configure({ earlyDelivery: true })
        .then(() => true, () => false);
    }
  }

  /** Reads all dead letters. Returns null if the group has no dead-letter topic. */
  async letters(clientProcess: ClientProcess): Promise<DeadLetter[] | null> {
    if (!this.plan?.hasDeadLetterTopic) return null;
    const { name } = DEAD_LETTERS;
    const { length } = this.deployment.metadata!.topics.get(name)!.partitions;
    const letters: DeadLetter[] = [];
    for (let partition = 0; partition < length; partition += 1) {
      const { values } = await readAll(clientProcess, name, partition, deadLetterText);
      letters.push(...values.values().map((text): DeadLetter => JSON.parse(text)));
    }
    return letters;
  }

  /**
   * Returns the offsets of a partition that the group has not finished. Throws the error of any
   * worker that failed.
   */
  unfinishedOffsets({ raftGroupId, values }: ScannedPartition): number[] {
    if (this.plan === null) return [];
    for (const { failure } of this.slots) if (failure !== null) throw failure;
    const startOffset = this.deployment.startOffset(raftGroupId);
    const table = this.table(raftGroupId);
    const finalStates = this.plan.hasDeadLetterTopic ? ["finished"] : ["finished", "dead"];
    return [...values.keys()].filter((offset) =>
      offset >= startOffset && (table === null || !finalStates.includes(stateOf(table, offset)))
    );
  }

  /** Throws `BrokenInvariant` if the group has violated a guarantee in a partition. */
  audit(
    { topic, partition, raftGroupId, values }: ScannedPartition,
    letters: DeadLetter[] | null,
  ): void {
    const { reference } = this.deployment;
    // After an unclean recovery, the delivered messages may differ from those that are now in the
    // log.
    if (this.plan === null || reference.wasRecovered(topic, partition)) return;
    const startOffset = this.deployment.startOffset(raftGroupId);
    const table = this.table(raftGroupId)!;
    this.checker.audit({
      topic,
      partition,
      offsets: [...values.keys()].filter((offset) => offset >= startOffset),
      startOffset,
      stateOf: (offset: number) => stateOf(table, offset),
      valueOf: (offset: number) => values.get(offset),
      letters,
      mayLackDeadLetters: reference.wasAnyRecovered(DEAD_LETTERS.name),
    }, this.plan.ordered);
  }

  private coordinatorTerm(): number | null {
    const coordinatorPartition = this.deployment.metadata?.topics.get(COORDINATOR_TOPIC)
      ?.partitions[COORDINATOR_PARTITION];
    return (coordinatorPartition &&
      this.deployment.leader(raftGroupName(coordinatorPartition))?.replica.raft.term) ?? null;
  }

  private table(raftGroupId: string): WorkTable | null {
    const coordinatorPartition = this.deployment.metadata?.topics.get(COORDINATOR_TOPIC)
      ?.partitions[COORDINATOR_PARTITION];
    const broker = this.deployment.brokers.find(({ broker, running }) =>
      running &&
      broker?.hosting.get(coordinatorPartition?.raftGroupId ?? "")?.partition?.replica.isLeader
    );
    const served = broker?.broker?.hosting.get(coordinatorPartition?.raftGroupId ?? "")?.partition;
    if (!(served instanceof CoordinatorPartition)) return null;
    return served.machine.group(WORK_GROUP)?.sharePartitions.get(raftGroupId)?.table ?? null;
  }
}

function deadLetterText({ value, headers }: BatchRecord): string {
  const [topic, partition, offset, attempts] = ["topic", "partition", "offset", "tries"]
    .map((name) => textOf(headers.find(({ key }) => key === `trilog-dead-${name}`)!.value!));
  const jobId = `${topic}/${partition}/${offset}`;
  return JSON.stringify(
    { jobId, tries: Number(attempts), value: textOf(value!) } satisfies DeadLetter,
  );
}

function stateOf(table: WorkTable, offset: number): "finished" | "dead" | "open" {
  if (offset < table.first) return "finished";
  const state = table.at(offset)?.state;
  if (state === "copied") return "finished";
  return state === "finished" || state === "dead" ? state : "open";
}
