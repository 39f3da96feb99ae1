/** This module compares the final topics and counts with what the programs of workflows have observed. */

import { toTrilogError } from "../../../../../base/errors.ts";
import type { ExcuseName } from "../../excuses.ts";
import type { Message } from "../../messages.ts";
import type { MixWorld } from "../../world.ts";
import { bodyOf } from "../streams/consumers/deliveries.ts";
import type { JobLife, StepLedger, Value } from "./ledger.ts";
import { queueOf } from "./queues.ts";
import { OUTCOMES_TOPIC } from "./settings.ts";

/** A message of the topic of outcomes. */
interface Outcome {
  readonly address: string;
  readonly id: string | null;
  readonly state: string;
  readonly error: string | null;
  readonly result: Value | null;
  readonly ended_at_ms: number;
}

interface SeenEnding {
  readonly address: string | null;
  readonly state: string;
  /** It is missing if the parent's record had no room for the result. */
  readonly nonce?: number | null;
}

export class StepAudit {
  private readonly world: MixWorld;
  /** The endings of each job, in their order. */
  private readonly outcomes = new Map<JobLife, Outcome[]>();
  /** The addresses of the cancelled jobs that neither an id nor any program can identify. */
  private readonly unnamed = new Set<string>();
  private readonly copies = new Map<Message | null, number>();

  constructor(private readonly ledger: StepLedger) {
    this.world = ledger.world;
  }

  /** It must be called when all jobs have ended, and the outboxes are empty. */
  async run(): Promise<void> {
    const { ledger, world: { messages } } = this;
    for (const { name } of ledger.settings.queues) {
      for (const [address, text] of await this.read(name)) {
        ledger.recordAddress(JSON.parse(text), address);
      }
    }
    await this.readOutcomes();
    for (const { name } of ledger.settings.targets) {
      for (const [, text] of await this.read(name)) {
        const message = messages.identify(text);
        this.copies.set(message, (this.copies.get(message) ?? 0) + 1);
      }
    }
    const jobs = [...ledger.jobs.values()];
    await Promise.all(jobs.filter(({ address }) => address !== null).map((job) => this.check(job)));
    this.checkDeletions();
    this.checkCalls();
    this.checkKeys();
    for (const { name } of ledger.settings.queues) await this.checkCounts(name);
  }

  private async read(topic: string): Promise<[address: string, text: string][]> {
    const partitions = await this.world.operator.readTopic(topic, bodyOf);
    return partitions.flatMap(({ values }, at) =>
      [...values].map(([offset, body]): [string, string] => [`${topic}/${at}/${offset}`, body])
    );
  }

  private async readOutcomes(): Promise<void> {
    const { ledger } = this;
    const all: Outcome[] = (await this.read(OUTCOMES_TOPIC)).map(([, text]) => JSON.parse(text));
    for (const outcome of all.sort((left, right) => left.ended_at_ms - right.ended_at_ms)) {
      const id = ledger.jobs.get(outcome.id ?? "")?.successor ? null : outcome.id;
      const name = id ?? outcome.result?.job ?? this.nameAt(outcome);
      if (name === undefined) {
        if (outcome.state === "cancelled") this.unnamed.add(outcome.address);
        continue;
      }
      const job = ledger.recordAddress(name, outcome.address);
      this.outcomes.getOrInsert(job, []).push(outcome);
      if (outcome.state === "done") ledger.recordResult(job, outcome.result!);
      else ledger.recordFailure(job, outcome.state, outcome.error);
    }
  }

  /** An id may be shared, or missing if the table of ids was full. A new topic may reuse an address. */
  private nameAt({ address, ended_at_ms }: Outcome): string | undefined {
    const children = this.childrenAt(address);
    const jobs = [...this.ledger.jobs.values()]
      .filter((job) => job.address === null ? children.has(job.name) : job.address === address);
    const wasAdded = ({ workflow }: JobLife) =>
      this.world.clocks.dateAt(workflow.call.startMs) <= ended_at_ms;
    // A deletion cancels jobs that no program has seen, whose addresses then name later ones.
    const followsDeletion = ({ plan, workflow }: JobLife) =>
      this.world.history.possibleCalls(["delete_queue"], plan.queue, 0, workflow.call.startMs)
        .length > 0;
    const isAmbiguous = jobs.length > 1 || jobs.some(followsDeletion);
    return (isAmbiguous ? jobs.findLast(wasAdded) : jobs[0])?.name;
  }

  /** Only its parent knows the address of a child that has never run, and whose message is gone. */
  private childrenAt(address: string): Set<string> {
    const children = this.ledger.jobs.values().flatMap(childrenSeenBy);
    return new Set(children.filter(([, seen]) => seen.address === address).map(([name]) => name));
  }

  private async check(job: JobLife): Promise<void> {
    const { ledger, world: { operator } } = this;
    const handle = queueOf(operator, ledger.settings, job.plan.queue).job(job.address!);
    const status = await operator.retried(() => handle.status()).catch((thrown) => {
      if (toTrilogError(thrown).code !== "no_such_job") throw thrown;
      return { state: "unknown", result: undefined };
    });
    if (status.result?.job === job.name) ledger.recordResult(job, status.result);
    const { state } = status;
    const isDone = job.result !== null;
    const states = [isDone ? "done" : "cancelled", "forgotten"];
    ledger.require(job, states.includes(state), "A job keeps its ending", () => `is ${state}`);
    const isCancelled = ledger.wasCancelled(job);
    const both = () => "was cancelled, but is done";
    ledger.require(job, !isCancelled || !isDone, "A cancelled job is never done", both);
    const hasAllOutcomes = this.checkOutcomes(job);
    this.checkMessages(job, hasAllOutcomes || state !== "forgotten");
    if (hasAllOutcomes) this.checkChildren(job);
  }

  /** Returns false if the topic of outcomes may have lost some. Cancelling a dead job adds none. */
  private checkOutcomes(job: JobLife): boolean {
    const { ledger, world: { messages, judge } } = this;
    const states = this.outcomes.get(job)?.map(({ state }) => state) ?? [];
    const retries = ledger.callsFor(job, "retry_job").length;
    const promise = "Each ending of a job has one outcome";
    const evidence = () => `has the outcomes [${states}]`;
    const excuse = messages.excuseForGap(OUTCOMES_TOPIC, job.workflow.call.startMs);
    const isRight = states.length > 0 && states.length <= 1 + retries &&
      states.slice(0, -1).every((state) => state === "dead") &&
      (states.at(-1) === "done") === (job.result !== null);
    if (!isRight && excuse !== null) judge.excuse(excuse);
    else ledger.require(job, isRight, promise, evidence);
    return excuse === null;
  }

  private checkMessages(job: JobLife, isEndingKnown: boolean): void {
    const { ledger, world: { judge } } = this;
    const promise = "The message of a job arrives exactly if its step or attempt is stored";
    for (const [step, sent] of Map.groupBy(job.sent, ({ step }) => step)) {
      const known = step === null ? job.result : JSON.parse(job.answers.get(step) ?? "null");
      // A step may have been stored although no worker has learned that.
      const arrived = sent.find(({ message }) => this.copies.has(message))?.nonce;
      const stored = known ?? (step === null && isEndingKnown ? null : arrived);
      for (const { nonce, message } of sent) {
        const copies = this.copies.get(message) ?? 0;
        const excuse = copies === 0 && nonce === stored ? this.excuseForLoss(message) : null;
        const evidence = () =>
          `has ${copies} copies of ${message.id} in ${message.topic}, which run ${nonce} of ` +
          `${
            step === null ? "its handler" : `step ${step}`
          } has sent, and has stored run ${stored}`;
        if (excuse !== null) judge.excuse(excuse);
        else ledger.require(job, copies === Number(nonce === stored), promise, evidence);
      }
    }
  }

  /** The queue of another workload deletes the messages that its workers have finished. */
  private excuseForLoss(message: Message): ExcuseName | null {
    const { plan, messages } = this.world;
    const isQueue = plan.topics.some(({ name, untilDone }) => name === message.topic && untilDone);
    return isQueue ? "retention" : messages.excuseForLoss(message);
  }

  private checkChildren(job: JobLife): void {
    const { ledger } = this;
    for (const [name, seen] of childrenSeenBy(job)) {
      const { address, state, result } = this.outcomes.get(ledger.jobs.get(name)!)?.[0] ?? {};
      const nonce = "nonce" in seen ? result?.nonce ?? null : undefined;
      const [left, right] = [seen, { address, state, nonce }].map((one) => JSON.stringify(one));
      const evidence = () => `saw ${left} of ${name}, and not ${right}`;
      ledger.require(job, left === right, "A parent sees the first ending of a child", evidence);
    }
  }

  /** The deletion of a queue first cancels its jobs, which sends their outcomes. */
  private checkDeletions(): void {
    const { ledger, world: { history, judge, messages } } = this;
    const deletions = history.possibleCalls(["delete_queue"], null).filter(({ value }) => value);
    for (const job of ledger.jobs.values()) {
      const { parent, plan, name, address, workflow: { call } } = job;
      const deletion = deletions.find(({ subject, startMs }) =>
        subject === plan.queue && call.outcome === "done" && call.endMs < startMs
      );
      if (deletion === undefined || parent !== null) continue;
      if (this.outcomes.has(job)) continue;
      judge.requireExcuse(
        ledger.excuseOf(job, deletion) ?? messages.excuseForGap(OUTCOMES_TOPIC, call.startMs),
        "The deletion of a queue cancels its jobs first",
        () => `job ${name} at ${address} has no outcome`,
      );
    }
  }

  private checkCalls(): void {
    const { ledger, world: { history, judge } } = this;
    const promise = "A refused call has no effect";
    for (const { name, address, parent, workflow: { call } } of ledger.jobs.values()) {
      const isRight = parent !== null || call.outcome !== "refused" || address === null;
      judge.require(isRight, promise, () => `job ${name} exists, but "${call.error!.message}"`);
    }
    for (const { kind, details, outcome, value, error } of history.calls) {
      const consumer = kind === "signal" && ledger.consumers.get(details!.nonce as number);
      if (!consumer) continue;
      const evidence = () =>
        `got signal ${details!.nonce}, whose sender was told "${error?.message ?? value}"`;
      ledger.require(consumer.job, outcome !== "refused" && value !== false, promise, evidence);
    }
  }

  /** A job keeps its key from its first step until it has ended, even while it is suspended. */
  private checkKeys(): void {
    const { ledger, world: { history } } = this;
    const isOrdered = ({ plan: { queue } }: JobLife) =>
      ledger.settings.queues.some(({ name, isOrdered }) => name === queue && isOrdered) &&
      history.possibleCalls(["configure_group"], queue)
        .every(({ details }) => details!.ordered !== false);
    const mayBeRevived = (job: JobLife) =>
      this.outcomes.get(job)?.[0].state !== "done" && ledger.callsFor(job, "retry_job").length > 0;
    const steps = ledger.keyedSteps.filter(({ job }) => isOrdered(job) && !mayBeRevived(job))
      .sort((left, right) => left.atMs - right.atMs).map(({ job }) => job);
    const lockOf = ({ address, plan }: JobLife) => `${address!.replace(/\d+$/, "")}${plan.key}`;
    for (const jobs of Map.groupBy(steps, lockOf).values()) {
      const turns = jobs.filter((job, at) => job !== jobs[at - 1]);
      for (const [at, job] of turns.entries()) {
        const evidence = () => `took turns with job ${turns[at - 1].name}`;
        ledger.require(job, turns.indexOf(job) === at, "A suspended job keeps its key", evidence);
      }
    }
  }

  private async checkCounts(name: string): Promise<void> {
    const { ledger, world: { operator, history, judge } } = this;
    const queue = queueOf(operator, ledger.settings, name);
    const counts = await operator.retried(() => queue.counts());
    const { ready, delayed, blocked, running, suspended, dead, unscanned } = counts;
    const { jobs: listed } = await operator.retried(() => queue.list());
    const open = ready + delayed + blocked + running + suspended + dead + unscanned + listed.length;
    const planned = [...ledger.jobs.values()].filter(({ plan }) => plan.queue === name);
    const jobs = planned.filter(({ address }) => address !== null);
    const unseen = planned.filter((job) => job.address === null && ledger.mayBeCancelled(job));
    const unnamed = [...this.unnamed].filter((address) => address.startsWith(`${name}/`)).length;
    const total = jobs.length + Math.min(unnamed, unseen.length);
    const done = jobs.filter(({ result }) => result !== null).length;
    const mayBeUnknown = () =>
      judge.accepts(history.losses.at(0)?.excuse) ||
      [...jobs, ...unnamed === 0 ? [] : unseen].some((job) =>
        judge.accepts(ledger.excuseOf(job))
      ) ||
      jobs.some((job) => !this.outcomes.has(job));
    const agrees = counts.completed === done && counts.cancelled === total - done;
    judge.require(
      open === 0 && (agrees || mayBeUnknown()),
      "The counts of a queue agree with its jobs",
      () => `${done} of the ${total} jobs of ${name} are done, but ${JSON.stringify(counts)}`,
    );
  }
}

/** Returns the endings that the waits of a job have returned, with the names of the children. */
function childrenSeenBy(job: JobLife): [name: string, ending: SeenEnding][] {
  return job.plan.parts.flatMap(({ kind }, at) => {
    const seen: SeenEnding[] = kind === "children"
      ? JSON.parse(job.answers.get(`${at}`) ?? "[]")
      : [];
    return seen.map((ending, index): [string, SeenEnding] => [job.childName(at, index), ending]);
  });
}
