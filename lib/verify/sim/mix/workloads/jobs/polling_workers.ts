/**
 * This module runs the workers that use HTTP or Kafka's share groups. Each takes a batch, runs its
 * jobs one after another, and renews their leases until it has reported their outcomes. The HTTP
 * worker follows docs/http-api.md, and the share consumer follows KIP-932 and KIP-1222.
 */

import { ignoreBecause } from "../../../../../base/async/ignored_failures.ts";
import { toTrilogError } from "../../../../../base/errors.ts";
import { batchesIn, recordsOf } from "../../../../../protocol/batch/batch_reader.ts";
import { kafkaError } from "../../../../../gateways/kafka/wire/error_codes.ts";
import type { RemoteCluster } from "../../../../../gateways/kafka/remote/cluster.ts";
import type { Session } from "../../session.ts";
import { kafkaClientOf, requireSuccess } from "./front_ends.ts";
import { handle, type WorkerContext } from "./handler.ts";
import type { Delivery, Outcome, Poll } from "./ledger.ts";

const RETRY_DELAY_MS = 300;
const REPORT_TRIES = 5;
const HTTP_TIMEOUT_MS = 3_000;
/** Kafka's acknowledge types. Its "release" counts as an attempt. */
const ACKNOWLEDGE_TYPES = { done: 1, retry: 2, reject: 3, renew: 4 } as const;
const CLOSING_EPOCH = -1;

interface LeasedJob {
  readonly delivery: Delivery;
  /** These resolve with false if the worker no longer has the job. */
  renew(): Promise<boolean>;
  report(outcome: Outcome): Promise<boolean>;
}

abstract class PollingWorker {
  protected readonly waitMs: number;
  protected readonly batchSize: number;
  private isStopping = false;
  finished: Promise<void> = Promise.resolve();

  constructor(protected readonly session: Session, protected readonly context: WorkerContext) {
    this.waitMs = context.ledger.settings.declared.leaseMs > 5_000 ? 2_000 : 1_000;
    this.batchSize = session.random.pick([1, 4]);
  }

  start(): this {
    this.finished = this.run();
    this.context.ledger.world.judge.watch(this.finished);
    return this;
  }

  stop(): Promise<void> {
    this.isStopping = true;
    return this.finished;
  }

  protected abstract take(): Promise<LeasedJob[]>;

  protected abstract leave(): Promise<unknown>;

  /** Records a request for jobs. */
  protected async polled<Response>(poll: Poll, request: Promise<Response>): Promise<Response> {
    try {
      const response = await request;
      poll.resolvedMs = this.context.ledger.world.nowMs;
      return response;
    } catch (thrown) {
      this.context.ledger.recordFailure(poll);
      throw thrown;
    }
  }

  private async run(): Promise<void> {
    while (!this.isStopping) {
      const jobs = await this.take().catch((thrown) => {
        if (["internal", "invalid_argument"].includes(toTrilogError(thrown).code)) throw thrown;
        return this.session.sleep(RETRY_DELAY_MS);
      }) ?? [];
      for (const job of jobs) void this.keepLease(job);
      for (const job of jobs) {
        if (job.delivery.lostMs < Infinity) continue;
        await this.report(job, await handle(this.context, job.delivery));
      }
    }
    await this.leave().catch(ignoreBecause("the leases expire instead"));
  }

  private async keepLease({ delivery, renew }: LeasedJob): Promise<void> {
    const { world } = this.context.ledger;
    while (delivery.lostMs === Infinity) {
      await this.session.sleep(this.waitMs / 2);
      if (delivery.outcome !== null) return;
      const sentMs = world.nowMs;
      const isHeld = await renew().catch(ignoreBecause("the outcome stays unknown", null));
      if (delivery.outcome !== null) return;
      if (isHeld) delivery.renewedMs = sentMs;
      if (isHeld === false) delivery.lostMs = world.nowMs;
    }
  }

  private async report({ delivery, report }: LeasedJob, wanted: Outcome): Promise<void> {
    const { ledger } = this.context;
    const outcome = wanted === "release" && delivery.poll.kind === "kafka" ? "retry" : wanted;
    ledger.report(delivery, outcome);
    for (let tries = 0; tries < REPORT_TRIES; tries += 1) {
      const isAccepted = await report(outcome).catch(ignoreBecause("the report is repeated", null));
      if (isAccepted) delivery.acknowledgedMs = ledger.world.nowMs;
      if (isAccepted === false) delivery.lostMs = Math.min(delivery.lostMs, ledger.world.nowMs);
      if (isAccepted !== null) return;
      await this.session.sleep(RETRY_DELAY_MS);
    }
  }
}

interface TakenJob {
  readonly job: string;
  readonly address: string;
  readonly attempt: number;
  readonly message: string;
}

export class HttpWorker extends PollingWorker {
  private readonly worker = this.session.client.newRequestId().replaceAll(/\W/g, "").slice(0, 32)
    .padEnd(16, "_");
  private sequence = 0;
  /** The failed polls whose jobs the next answered one releases. */
  private unresolved: Poll[] = [];

  constructor(session: Session, context: WorkerContext, private hasIdentity: boolean) {
    super(session, context);
  }

  protected override async take(): Promise<LeasedJob[]> {
    const { ledger } = this.context;
    const { hasIdentity } = this;
    const poll = ledger.startPoll(this.session, hasIdentity ? "http" : "anonymous");
    if (hasIdentity) this.unresolved.push(poll);
    const taking = this.request(this.batchSize).then((response) => {
      ledger.interceptResponse(response.jobs.length);
      return response;
    });
    const { jobs } = await this.polled(poll, taking).catch((thrown) => {
      const { code, outcomeUnknown } = toTrilogError(thrown);
      if (code === "unsupported_version") this.hasIdentity = false;
      if (!outcomeUnknown) poll.resolvedMs = ledger.world.nowMs;
      throw thrown;
    });
    for (const one of this.unresolved.splice(0)) {
      one.resolvedMs = Math.min(one.resolvedMs, ledger.world.nowMs);
    }
    return jobs.map(({ job, address, attempt, message }, at) => {
      const delivery = ledger.receive(poll, message, address, { attempt, mayWait: at > 0 });
      const send = (route: string, fields: object) =>
        this.post(route, { job, ...fields }).then(() => true, (thrown) => {
          if (toTrilogError(thrown).code !== "fenced") throw thrown;
          return false;
        });
      const report = (outcome: Outcome) =>
        send(outcome, outcome === "done" ? { result: delivery.value } : {});
      return { delivery, renew: () => send("renew", {}), report };
    });
  }

  protected override async leave(): Promise<void> {
    if (this.hasIdentity) await this.request(0);
  }

  /** The worker takes jobs only after it has ended all earlier ones, so it holds none. */
  private request(max: number): Promise<{ jobs: TakenJob[] }> {
    const { worker, waitMs } = this;
    const identity = this.hasIdentity && { worker, sequence: ++this.sequence, held: [] };
    return this.post("take", { max, wait_seconds: waitMs / 1_000, ...identity }, waitMs);
  }

  private post<Fields>(route: string, fields: object, waitMs = 0): Promise<Fields> {
    const { topic, group } = this.context.ledger.settings;
    const options = { timeoutMs: waitMs + HTTP_TIMEOUT_MS };
    return this.session.http(`POST /topics/${topic}/groups/${group}/${route}`, fields, options);
  }
}

/** A share session on one connection. */
interface ShareSession {
  readonly cluster: RemoteCluster;
  readonly address: string;
  readonly memberId: string;
  epoch: number;
}

export class ShareConsumer extends PollingWorker {
  private share: ShareSession | null = null;

  protected override async take(): Promise<LeasedJob[]> {
    const { session, waitMs: maxWaitMs, batchSize, context: { ledger } } = this;
    const share = this.share ??= {
      cluster: kafkaClientOf(session),
      address: session.random.pick(session.addresses),
      memberId: session.client.newRequestId(),
      epoch: 0,
    };
    const { topic } = ledger.settings;
    const { responses } = await this.within(share, async ({ cluster, address }) => {
      const request = { topics: [{ name: topic }], allowAutoTopicCreation: false };
      const { topics: [{ topicId, errorCode, partitions: all }] } = await cluster
        .callAt(address, "Metadata", 12, request);
      requireSuccess(errorCode);
      const partitions = all.map(({ partitionIndex }) => (
        { partitionIndex, acknowledgementBatches: [] }
      ));
      const poll = ledger.startPoll(session, "kafka");
      const response = await this.polled(
        poll,
        cluster.callAt(address, "ShareFetch", 2, {
          ...this.identityOf(share),
          maxWaitMs,
          minBytes: 1,
          maxBytes: 2 ** 20,
          maxRecords: batchSize,
          batchSize,
          topics: [{ topicId, partitions }],
          forgottenTopicsData: [],
        }),
      );
      requireSuccess(response.errorCode);
      return response;
    });
    const poll = ledger.polls.findLast((one) => one.session === session)!;
    const jobs = responses.flatMap(({ topicId, partitions }) =>
      partitions.flatMap(({ partitionIndex, records, acquiredRecords }) =>
        [...batchesIn(records)].flatMap((batch) => [...recordsOf(batch)]).flatMap((record) => {
          const { offset, value } = record;
          const attempt = acquiredRecords.find(({ firstOffset, lastOffset }) =>
            firstOffset <= offset && offset <= lastOffset
          )?.deliveryCount;
          if (attempt === undefined) return [];
          const address = `${topic}/${partitionIndex}/${offset}`;
          const delivery = ledger.receive(poll, value, address, { attempt, connectedMs: 0 });
          const send = (type: keyof typeof ACKNOWLEDGE_TYPES) =>
            this.acknowledge(share, delivery, { topicId, partitionIndex, offset }, type);
          const report = (outcome: Outcome) => send(outcome as Exclude<Outcome, "release">);
          return [{ delivery, renew: () => send("renew"), report }];
        })
      )
    );
    if (jobs.length === 0 && ledger.world.nowMs < poll.sentMs + RETRY_DELAY_MS) {
      await session.sleep(RETRY_DELAY_MS);
    }
    return jobs;
  }

  protected override async leave(): Promise<void> {
    const { share } = this;
    if (share === null) return;
    const request = { ...this.identityOf(share), shareSessionEpoch: CLOSING_EPOCH, topics: [] };
    await share.cluster.callAt(share.address, "ShareAcknowledge", 2, request);
  }

  private async acknowledge(
    share: ShareSession,
    delivery: Delivery,
    { topicId, partitionIndex, offset }: {
      topicId: string;
      partitionIndex: number;
      offset: number;
    },
    type: keyof typeof ACKNOWLEDGE_TYPES,
  ): Promise<boolean> {
    if (share !== this.share) return false;
    const { world } = this.context.ledger;
    const acknowledgeTypes = [ACKNOWLEDGE_TYPES[type]];
    const acknowledgementBatches = [{ firstOffset: offset, lastOffset: offset, acknowledgeTypes }];
    const sentMs = world.nowMs;
    return await this.within(share, async ({ cluster, address }) => {
      const response = await cluster.callAt(address, "ShareAcknowledge", 2, {
        ...this.identityOf(share),
        isRenewAck: type === "renew",
        topics: [{ topicId, partitions: [{ partitionIndex, acknowledgementBatches }] }],
      });
      const code = response.errorCode || response.responses[0].partitions[0].errorCode;
      if (code === kafkaError.invalidRecordState) return false;
      requireSuccess(code);
      delivery.connectedMs = type === "renew" ? Math.max(delivery.connectedMs, sentMs) : Infinity;
      return true;
    });
  }

  private identityOf(share: ShareSession) {
    const { group: groupId } = this.context.ledger.settings;
    return { groupId, memberId: share.memberId, shareSessionEpoch: share.epoch++ };
  }

  /** Gives up the session after any failure. */
  private async within<Value>(
    share: ShareSession,
    request: (share: ShareSession) => Promise<Value>,
  ): Promise<Value> {
    try {
      return await request(share);
    } catch (thrown) {
      share.cluster.close();
      if (this.share === share) this.share = null;
      throw thrown;
    }
  }
}
