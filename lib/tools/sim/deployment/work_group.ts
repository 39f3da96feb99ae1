/** The work group of a deployment: its workers, and what is asked of it in the end. */

import { textOf } from "../../../base/bytes.ts";
import type { Prng } from "../../../base/prng.ts";
import type { BatchRecord } from "../../../queue/batch/batch_reader.ts";
import type { WorkTable } from "../../../queue/groups/work_table.ts";
import { raftGroup } from "../../../queue/broker/hosting_notes.ts";
import { homeOf } from "../../../queue/client/homes.ts";
import { HOMES_TOPIC } from "../../../queue/protocol/mod.ts";
import { type ClientProcess, readAll } from "./clients.ts";
import { type Deployment, numbered } from "./deployment.ts";
import { DEAD_LETTERS, type TopicPlan, type WorkPlan } from "./options.ts";
import type { ScannedPartition } from "./reference.ts";
import { type DeadLetter, WorkJudge } from "./work_judge.ts";
import { WORK_GROUP, WorkerSeat } from "./workers.ts";

const HOME = homeOf(WORK_GROUP);

export class SimulatedWork {
  readonly seats: readonly WorkerSeat[];
  private readonly judge: WorkJudge;
  private readonly plan: WorkPlan | null;

  constructor(private readonly deployment: Deployment, random: Prng) {
    const { reference, options: { work: plan } } = deployment;
    this.plan = plan;
    // Two clocks that go wrong in different directions.
    const shortestMs = (plan?.leaseMs ?? 0) * (1 - 2 * deployment.options.clockError);
    this.judge = new WorkJudge(
      shortestMs,
      plan?.retries ?? 0,
      () => reference.wasRecovered(HOMES_TOPIC, HOME),
      () => this.termOfHome(),
      plan?.ordered ?? false,
    );
    this.seats = numbered("w", plan?.workers ?? 0).map((name) =>
      new WorkerSeat(deployment, name, random.fork(), this.judge)
    );
  }

  /** Those that the group needs beside the ones that it works on. */
  get topics(): readonly TopicPlan[] {
    return this.plan?.hasLetters ? [DEAD_LETTERS] : [];
  }

  get operations(): Readonly<Record<string, number>> {
    const { deliveryCount: jobs, usedUp, letters } = this.judge;
    return { jobs, usedUp, letters };
  }

  /** All dead letters; null: there are none by plan. */
  async letters(environment: ClientProcess): Promise<DeadLetter[] | null> {
    if (!this.plan?.hasLetters) return null;
    const { name } = DEAD_LETTERS;
    const { length } = this.deployment.metadata!.topics.get(name)!.partitions;
    const letters: DeadLetter[] = [];
    for (let partition = 0; partition < length; partition += 1) {
      const { values } = await readAll(environment, name, partition, letterText);
      letters.push(...values.values().map((text): DeadLetter => JSON.parse(text)));
    }
    return letters;
  }

  /** Offsets that the group has yet to finish in a partition; throws what ended a worker. */
  open({ groupId, values }: ScannedPartition): number[] {
    if (this.plan === null) return [];
    for (const { failure } of this.seats) if (failure !== null) throw failure;
    const startOffset = this.deployment.startOffset(groupId);
    const table = this.table(groupId);
    const ends = this.plan.hasLetters ? ["finished"] : ["finished", "dead"];
    return [...values.keys()].filter((offset) =>
      offset >= startOffset && (table === null || !ends.includes(stateOf(table, offset)))
    );
  }

  /** Throws `BrokenInvariant` where the group has broken a promise in a partition. */
  audit(
    { topic, partition, groupId, values }: ScannedPartition,
    letters: DeadLetter[] | null,
  ): void {
    const { reference } = this.deployment;
    // What was handed out may be other messages than those that are there now.
    if (this.plan === null || reference.wasRecovered(topic, partition)) return;
    const startOffset = this.deployment.startOffset(groupId);
    const table = this.table(groupId)!;
    this.judge.audit({
      topic,
      partition,
      offsets: [...values.keys()].filter((offset) => offset >= startOffset),
      startOffset,
      stateOf: (offset: number) => stateOf(table, offset),
      valueOf: (offset: number) => values.get(offset),
      letters,
      mayLackLetters: reference.wasAnyRecovered(DEAD_LETTERS.name),
    }, this.plan.ordered);
  }

  private termOfHome(): number | null {
    const home = this.deployment.metadata?.topics.get(HOMES_TOPIC)?.partitions[HOME];
    return (home && this.deployment.leader(raftGroup(home))?.replica.raft.term) ?? null;
  }

  private table(groupId: string): WorkTable | null {
    const home = this.deployment.metadata?.topics.get(HOMES_TOPIC)?.partitions[HOME];
    const broker = this.deployment.brokers.find(({ broker, running }) =>
      running && broker?.hosting.get(home?.groupId ?? "")?.partition?.replica.isLeader
    );
    const machine = broker?.broker?.hosting.get(home!.groupId)?.partition?.home;
    return machine?.group(WORK_GROUP)?.lanes.get(groupId)?.table ?? null;
  }
}

function letterText({ value, headers }: BatchRecord): string {
  const [topic, partition, offset, tries] = ["topic", "partition", "offset", "tries"]
    .map((name) => textOf(headers.find(({ key }) => key === `trilog-dead-${name}`)!.value!));
  const place = `${topic}/${partition}/${offset}`;
  return JSON.stringify(
    { place, tries: Number(tries), value: textOf(value!) } satisfies DeadLetter,
  );
}

function stateOf(table: WorkTable, offset: number): "finished" | "dead" | "open" {
  if (offset < table.first) return "finished";
  const state = table.at(offset)?.state;
  return state === "finished" || state === "dead" ? state : "open";
}
