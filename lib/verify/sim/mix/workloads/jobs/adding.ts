/** This module adds the jobs of the workload `jobs` through each front end, and judges their ids. */

import { ignoreBecause } from "../../../../../base/async/ignored_failures.ts";
import { utf8 } from "../../../../../base/encoding/bytes.ts";
import { isErrorCode, toTrilogError, TrilogError } from "../../../../../base/errors.ts";
import { BatchBuilder } from "../../../../../protocol/batch/batch_writer.ts";

import type { Enqueued } from "../../../../../client/jobs/enqueue_options.ts";
import { parseJobAddress } from "../../../../../protocol/jobs/job_address.ts";
import { AddManyError } from "../../../../../client/queues/queue_batches.ts";
import type { ExcuseName } from "../../excuses.ts";
import type { Call } from "../../history.ts";
import type { Message } from "../../messages.ts";
import { HttpFailure, type Session } from "../../session.ts";
import { kafkaClientOf, queueOf, requireSuccess } from "./front_ends.ts";
import { TOLERANCE_MS } from "./judge.ts";
import type { Job, JobLedger } from "./ledger.ts";
import { HOUR_MS, type JobPlan, type Via } from "./settings.ts";
import { limits } from "../../../../../base/limits.ts";

const APPENDS: readonly string[] = ["broker.produce", "broker.append_unique"];
/** Each loss takes its share of a fault's time, because a thousand retries show no more than these. */
const LOSSES_PER_CALL = 40;
/** A call whose responses are lost loses the next one within this time, or has ended. */
const RETRY_GAP_MS = 3_000;

/** One job of a call. */
interface Addition {
  readonly message: Message;
  readonly plan: JobPlan;
  /** Its own outcome, if the response has one. A duplicate is `refused`, because it stores nothing. */
  outcome: Call["outcome"] | null;
  duplicateOf: string | null;
}

type ItemResult = Partial<Enqueued> & { readonly code?: string };

/** A request with one job gets its result, and a request with several gets a list. */
type HttpResponse = ItemResult & { readonly results?: readonly ItemResult[] };

export class JobAdder {
  private readonly additions: Addition[] = [];
  /** The messages that an HTTP client has repeated without a send time, or too late. */
  private readonly exposedRetries = new Set<Message>();

  constructor(private readonly ledger: JobLedger, private readonly session: () => Session) {}

  /** Resolves with a call whose value is the messages. Only HTTP clients repeat their requests. */
  add(
    plans: readonly JobPlan[],
    via: Via,
    repeats = false,
    address?: string,
  ): Promise<Call<Message[]>> {
    const session = this.session();
    const { topic } = this.ledger.settings;
    return session.send(topic, via, async (call) => {
      const additions = plans.map(({ id, ...plan }) =>
        this.create(call, id === undefined || via === "kafka" ? plan : { ...plan, id })
      );
      if (via === "library") await this.addByLibrary(session, additions);
      else if (via === "http") await this.addByHttp(session, additions, repeats, address);
      else await this.addByKafka(session, additions);
      return additions.map(({ message }) => message);
    });
  }

  /** Adds each job by a call of its own. The calls use one server, so that they can share appends. */
  async addAtOnce(plans: readonly JobPlan[], via: Via, repeats: boolean): Promise<Call<Message[]>> {
    const { random, addresses } = this.session();
    const address = random.pick(addresses);
    const calls = await Promise.all(plans.map((plan) => this.add([plan], via, repeats, address)));
    return calls.find(({ outcome }) => outcome !== "done") ?? calls[0];
  }

  /**
   * Loses every response to the library's appends to one partition for some time. After the healing,
   * it goes on only while a call is still being retried.
   */
  async loseAcknowledgements(partition: number, forMs: number): Promise<void> {
    const session = this.session();
    const { client } = session;
    const { world, settings: { topic } } = this.ledger;
    const endMs = world.nowMs + forMs;
    let isLosing = true;
    let lastLossMs = -Infinity;
    client.interceptLeaderRequests((askLeader) => async (route, method, request, ...rest) => {
      const response = await askLeader(route, method, request, ...rest);
      if (!isLosing || !APPENDS.includes(method.name)) return response;
      const target = world.deployment.metadata?.topics.get(topic)?.partitions[partition];
      if (route.raftGroupId !== target?.raftGroupId) return response;
      lastLossMs = world.nowMs;
      await session.sleep(forMs / LOSSES_PER_CALL);
      throw new TrilogError("connection_closed", "Cannot add jobs: the connection was reset");
    });
    await world.sleepUnlessHealed(forMs);
    while (world.nowMs < Math.min(endMs, lastLossMs + RETRY_GAP_MS)) {
      await world.sleep(Math.min(endMs - world.nowMs, RETRY_GAP_MS));
    }
    isLosing = false;
  }

  /** Checks the ids of all jobs, and tells the ledger which messages may be stored twice. */
  judge(): void {
    const { jobs, world } = this.ledger;
    for (const { message, plan, duplicateOf } of this.additions) {
      message.mayRepeat = this.excuseForRepetition(message);
      const copies = jobs.filter((job) => job.message === message);
      if (copies.length > 1) {
        const places = () => `${message.id} is at ${copies.map(({ address }) => address)}`;
        // A new topic stores a repeated request again, but must itself hold only one copy.
        const excuse = world.messages.excuseForRepetition(message) ??
          (copies.length === 2 ? this.excuseForForgottenId(message, message) : null);
        world.judge.requireExcuse(excuse, "A message is stored once", places);
      }
      if (plan.id === undefined) continue;
      const others = jobs.filter((job) => job.plan?.id === plan.id && job.message !== message);
      if (duplicateOf !== null) this.judgeDuplicate(message, plan.id, duplicateOf, others);
      for (const job of copies) for (const other of others) this.judgePair(job, other);
    }
  }

  private judgeDuplicate(message: Message, id: string, address: string, others: Job[]): void {
    const { ledger } = this;
    const original = others.findLast((job) => job.address === address);
    const mayBeUnseen = this.additions.some((other) =>
      other.plan.id === id && other.message.call.outcome === "unknown"
    );
    if (mayBeUnseen) return;
    const isFreed = original !== undefined &&
      ledger.commandsFor(original, "cancel_job").some(({ call, selection }) =>
        call.value === 1 && call.endMs < message.call.startMs && selection.freeId === true &&
        call.startMs > original.message.call.effectUntilMs &&
        (selection.address === address || selection.id === id && others.length === 1)
      );
    if (original !== undefined && !isFreed) return;
    ledger.world.judge.requireExcuse(
      original === undefined ? null : ledger.excuseOf(original.message),
      "A job is a duplicate only of a job that has its id",
      () => `${message.id} with ${id} was taken for ${address}${isFreed ? ", a freed one" : ""}`,
    );
  }

  /** Checks that one of two jobs with the same id may have lost it before the other was stored. */
  private judgePair(job: Job, other: Job): void {
    const mayHaveLostId = (holder: Job, { message }: Job) => {
      const storedByMs = message.call.effectUntilMs;
      const { delayMs = 0, uniqueForMs = HOUR_MS } = holder.plan!;
      const { startMs } = holder.message.call;
      const leftMs = startMs + delayMs + uniqueForMs - storedByMs;
      const mayHaveExpired = !this.isHeldAt(holder, storedByMs) &&
        this.ledger.world.judge.tolerates(leftMs, TOLERANCE_MS);
      return mayHaveExpired ||
        this.ledger.commandsFor(holder, "cancel_job").some(({ call, selection }) =>
          selection.freeId && call.startMs <= storedByMs
        );
    };
    if (mayHaveLostId(job, other) || mayHaveLostId(other, job)) return;
    this.ledger.world.judge.requireExcuse(
      this.excuseForForgottenId(job.message, other.message) ??
        this.excuseForForgottenId(other.message, job.message),
      "While a topic remembers a job's id, that id adds no second job",
      () => `${job.message.id} and ${other.message.id} both have the id ${job.plan!.id}`,
    );
  }

  /** A queue holds the id of a job until it has finished. A dead letter finishes a dead job. */
  private isHeldAt(job: Job, atMs: number): boolean {
    const { ledger, ledger: { world, settings: { group, topic, declared } } } = this;
    const mayBeFinished = job.plan!.expiresInMs !== undefined || declared.deadLetters !== null ||
      job.deliveries.some(({ outcome, reportedMs }) => outcome === "done" && reportedMs <= atMs) ||
      ledger.commandsFor(job, "cancel_job").some(({ call }) => call.startMs <= atMs) ||
      world.keys.mayBeSuperseded(topic, job.address);
    return group === topic && !mayBeFinished &&
      !world.judge.accepts(ledger.groupLosses().at(0)?.excuse ?? ledger.excuseOf(job.message));
  }

  private excuseForRepetition(message: Message): ExcuseName | null {
    const { history } = this.ledger.world;
    const isLate = this.exposedRetries.has(message) && history.mayBeHeldThroughSleep(message.call);
    if (isLate) return "late_retry";
    const faults = this.ledger.faultsBetween(message.call.startMs, message.call.effectUntilMs);
    return faults.length === 0 ? null : this.excuseForForgottenId(message, message);
  }

  private excuseForForgottenId({ topic, call }: Message, later: Message): ExcuseName | null {
    return this.ledger.world.history.excuseForForgottenId(topic, call, later.call.effectUntilMs);
  }

  private create(call: Call, plan: JobPlan): Addition {
    const { world, settings, plans } = this.ledger;
    const part = {
      startMs: call.startMs,
      get effectUntilMs() {
        return call.effectUntilMs;
      },
      get outcome() {
        return addition.outcome ?? call.outcome;
      },
    };
    const message = world.messages.create(settings.topic, part, { key: plan.key ?? null });
    const addition: Addition = { message, plan, outcome: null, duplicateOf: null };
    plans.set(message, plan);
    this.additions.push(addition);
    return addition;
  }

  private record(addition: Addition, { address, duplicate }: Enqueued): void {
    const { message, plan } = addition;
    const isDuplicate = duplicate && plan.id !== undefined;
    addition.outcome = isDuplicate ? "refused" : "done";
    message.isDuplicate = isDuplicate;
    if (isDuplicate) return void (addition.duplicateOf = address);
    message.address = parseJobAddress(address);
    this.ledger.jobOf(message.body, address);
    this.ledger.world.operations.add("acknowledged");
  }

  private async addByLibrary(session: Session, additions: readonly Addition[]): Promise<void> {
    const { settings } = this.ledger;
    // An ordered queue refuses priorities, which other senders can still give its jobs.
    const isRefused = settings.declared.ordered && additions.some(({ plan }) => plan.priority);
    const queue = isRefused ? null : queueOf(session, settings);
    if (queue !== null && additions.length > 1) {
      const record = (added: readonly (Enqueued | null)[]) =>
        added.forEach((job, at) => job && this.record(additions[at], job));
      const jobs = additions.map(({ message, plan: { runs: _, ...options } }) => (
        { ...options, data: JSON.parse(message.body) }
      ));
      return await queue.addMany(jobs).then(record, (thrown) => {
        if (thrown instanceof AddManyError) record(thrown.jobs);
        throw thrown;
      });
    }
    for (const addition of additions) addition.outcome = "refused";
    for (const addition of additions) {
      const { message: { body }, plan: { runs: _, ...options } } = addition;
      addition.outcome = null;
      const added = queue?.add(JSON.parse(body), options) ??
        session.client.enqueue(settings.topic, body, options);
      this.record(addition, await added);
    }
  }

  private async addByHttp(
    session: Session,
    additions: readonly Addition[],
    repeats: boolean,
    address?: string,
  ): Promise<void> {
    const route = `POST /topics/${this.ledger.settings.topic}/messages`;
    const fields = httpFieldsOf(additions, repeats);
    const send = () =>
      session.http<HttpResponse>(route, fields, address === undefined ? {} : { address });
    let failure: unknown;
    try {
      const results = resultsOf(await send());
      return results.forEach((result, at) => this.record(additions[at], result as Enqueued));
    } catch (thrown) {
      failure = thrown;
    }
    const isRepeated = repeats && toTrilogError(failure).outcomeUnknown;
    if (failure instanceof HttpFailure) this.recordPartialFailure(additions, failure, isRepeated);
    if (isRepeated) {
      this.recordRetry(session, additions);
      const response = await send().catch(ignoreBecause("the outcome stays unknown", null));
      if (response !== null) this.recordRetryResponse(additions, response);
    }
    // Even after a successful retry, the first request may still take effect, so the call fails.
    throw failure;
  }

  /** Records the jobs whose outcomes a failed request reports, unless a retry may change them. */
  private recordPartialFailure(
    additions: readonly Addition[],
    { fields }: HttpFailure,
    isRepeated: boolean,
  ): void {
    for (const [at, result] of (fields.results as ItemResult[] | undefined ?? []).entries()) {
      if (result.address !== undefined && !(isRepeated && result.duplicate)) {
        this.record(additions[at], result as Enqueued);
      } else if (isCertain(result.code) && !isRepeated) additions[at].outcome = "refused";
    }
  }

  private recordRetryResponse(additions: readonly Addition[], response: HttpResponse): void {
    for (const [at, result] of resultsOf(response).entries()) {
      const addition = additions[at];
      if (result.duplicate && addition.plan.id !== undefined) continue;
      if (addition.outcome === null) this.record(addition, result as Enqueued);
      // A topic that was created again stores the job anew, and that copy then has the id.
      else this.ledger.jobOf(addition.message.body, result.address!);
    }
  }

  private recordRetry({ sendsHeaders }: Session, additions: readonly Addition[]): void {
    for (const { message } of additions) {
      const isLate = this.ledger.world.nowMs - message.call.startMs > limits.minRequestMemoryMs;
      if (isLate || !sendsHeaders) this.exposedRetries.add(message);
    }
  }

  /** Sends one batch without retries, as a producer with `retries=0` does. */
  private async addByKafka(session: Session, additions: readonly Addition[]): Promise<void> {
    const { topic } = this.ledger.settings;
    const cluster = kafkaClientOf(session);
    try {
      await cluster.refresh([topic]);
      const index = session.random.below(Math.max(1, cluster.partitionCount(topic)));
      const nowMs = session.clock.wallMs();
      const batch = new BatchBuilder();
      for (const { message: { key, body }, plan } of additions) {
        batch.add(key === null ? null : utf8(key), utf8(body), nowMs, headersOf(plan, nowMs));
      }
      const topicData = [{ name: topic, partitionData: [{ index, records: [batch.finish()] }] }];
      const request = { acks: -1, timeoutMs: 5_000, topicData };
      const { responses } = await cluster.callLeader(topic, index, "Produce", 7, request);
      const [{ errorCode, baseOffset }] = responses[0].partitionResponses;
      requireSuccess(errorCode);
      for (const [at, addition] of additions.entries()) {
        this.record(addition, {
          address: `${topic}/${index}/${baseOffset + at}`,
          duplicate: false,
        });
      }
    } finally {
      cluster.close();
    }
  }
}

function httpFieldsOf(additions: readonly Addition[], hasRequestId: boolean) {
  const messages = additions.map(({ message, plan }) => ({
    text: message.body,
    id: plan.id,
    key: plan.key,
    priority: plan.priority,
    delay_seconds: plan.delayMs && plan.delayMs / 1_000,
    expires_in_seconds: plan.expiresInMs && plan.expiresInMs / 1_000,
    unique_for_seconds: plan.id && plan.uniqueForMs && plan.uniqueForMs / 1_000,
  }));
  return {
    ...messages.length === 1 ? messages[0] : { messages },
    ...hasRequestId && { request_id: additions[0].message.id },
  };
}

function resultsOf(response: HttpResponse): readonly ItemResult[] {
  return response.results ?? [response];
}

function isCertain(code: string | undefined): boolean {
  return isErrorCode(code) && !new TrilogError(code, "").outcomeUnknown;
}

function headersOf({ delayMs = 0, expiresInMs, priority }: JobPlan, nowMs: number) {
  return Object.entries({
    ...delayMs > 0 && { "trilog-not-before": nowMs + delayMs },
    ...expiresInMs !== undefined && { "trilog-expires": nowMs + delayMs + expiresInMs },
    ...priority !== undefined && { "trilog-priority": priority },
  }).map(([key, value]) => ({ key, value: utf8(String(value)) }));
}
