/**
 * This module runs a worker of the client library. It watches the worker's requests, because the
 * handler sees neither the jobs that are only prefetched nor the renewals of leases.
 */

import { toTrilogError } from "../../../../../base/errors.ts";
import type { Client } from "../../../../../client/client.ts";
import type { Job } from "../../../../../client/workers/job.ts";
import { formatJobAddress } from "../../../../../protocol/jobs/job_address.ts";
import { PermanentError } from "../../../../../client/workers/job_errors.ts";
import type { JobProcessor } from "../../../../../client/workers/job_processor.ts";
import {
  type Delivery as DeliveryId,
  workMethod,
  type WorkRequest,
  type WorkResponse,
} from "../../../../../protocol/jobs/work.ts";
import type { Session } from "../../session.ts";
import { QUIET, withoutStack } from "../workers.ts";
import { queueOf } from "./front_ends.ts";
import { handle, type WorkerContext } from "./handler.ts";
import type { Delivery, Outcome, Poll } from "./ledger.ts";

export class LibraryWorker {
  readonly finished: Promise<void>;
  private readonly processor: JobProcessor;
  private readonly deliveries = new Map<string, Delivery>();
  /** The polls that have not been resolved, with their sequence numbers. */
  private readonly openPolls = new Map<Poll, number>();

  constructor(private readonly session: Session, private readonly context: WorkerContext) {
    const { settings } = context.ledger;
    const { client, random } = session;
    this.watch(client);
    const options = {
      concurrency: random.pick([1, 1, 3]),
      prefetch: random.pick([1, 10]),
      ...QUIET,
    };
    this.processor = queueOf(session, settings)?.process((job) => this.run(job), options) ??
      client.process(settings.topic, { group: settings.group, ...options }, (job) => this.run(job));
    this.finished = this.processor.finished;
    context.ledger.recordStart(this.processor.ready);
  }

  stop(): Promise<void> {
    return this.processor.stop({ graceMs: this.session.random.pick([0, 500]) });
  }

  private async run(job: Pick<Job, "address" | "attempt"> & { release(): Promise<unknown> }) {
    const delivery = [...this.deliveries.values()].findLast(({ job: { address }, ...one }) =>
      address === job.address && one.attempt === job.attempt && one.value === null
    )!;
    const outcome = await handle(this.context, delivery);
    if (outcome === "done") return delivery.value;
    if (outcome === "release") return await job.release();
    throw withoutStack(outcome === "reject" ? new PermanentError("planned") : new Error("planned"));
  }

  private watch(client: Client): void {
    client.interceptLeaderRequests((askLeader) => async (route, method, ...rest) => {
      if (method.name !== workMethod.name) return await askLeader(route, method, ...rest);
      const request = rest[0] as unknown as WorkRequest;
      const poll = this.recordRequest(request);
      try {
        const response = await askLeader(route, method, ...rest);
        this.context.ledger.interceptResponse((response as WorkResponse).jobs.length);
        this.recordResponse(poll, request, response as WorkResponse);
        return response;
      } catch (thrown) {
        this.context.ledger.recordFailure(poll);
        if (!toTrilogError(thrown).outcomeUnknown) this.resolve(poll, poll.sentMs);
        throw thrown;
      }
    });
  }

  private recordRequest({ results, maxJobs, sequence }: WorkRequest): Poll {
    const { ledger } = this.context;
    for (const result of results) {
      const delivery = this.deliveries.get(keyOf(result));
      if (delivery !== undefined) ledger.report(delivery, result.outcome as Outcome);
    }
    const poll = ledger.startPoll(this.session, "library");
    if (maxJobs > 0) this.openPolls.set(poll, sequence);
    else poll.resolvedMs = poll.sentMs;
    return poll;
  }

  private recordResponse(poll: Poll, request: WorkRequest, response: WorkResponse): void {
    const { ledger } = this.context;
    const { nowMs } = ledger.world;
    const { jobs, lost } = response;
    const known = (ids: readonly DeliveryId[]) =>
      ids.flatMap((id) => this.deliveries.get(keyOf(id)) ?? []);
    for (const one of known(request.results)) {
      one.acknowledgedMs = Math.min(one.acknowledgedMs, nowMs);
    }
    for (const one of known(lost)) one.lostMs = Math.min(one.lostMs, nowMs);
    for (const one of known(request.leased ?? []).filter(({ lostMs }) => lostMs === Infinity)) {
      if (one.reportedMs < nowMs) continue;
      one.renewedMs = Math.max(one.renewedMs, poll.sentMs);
    }
    // The response of the coordinator itself names every job of its request.
    this.resolve(poll, poll.sentMs);
    for (const [earlier, sequence] of this.openPolls) {
      // A deposed coordinator may still answer a repetition, but without jobs.
      const isRepeated = request.sequence === sequence && jobs.length > 0;
      const isDisowned = request.sequence > sequence && request.leased !== null;
      if (isRepeated || isDisowned) this.resolve(earlier, nowMs);
    }
    for (const [at, job] of jobs.entries()) {
      if (this.deliveries.has(keyOf(job))) continue;
      const isPrefetched = at >= (request.immediate ?? Infinity);
      const receipt = { attempt: job.attempt, isPrefetched, mayWait: true };
      this.deliveries.set(
        keyOf(job),
        ledger.receive(poll, job.value, formatJobAddress(job), receipt),
      );
    }
  }

  private resolve(poll: Poll, atMs: number): void {
    if (this.openPolls.delete(poll)) poll.resolvedMs = atMs;
  }
}

function keyOf({ sharePartition, offset, delivery }: DeliveryId): string {
  return `${sharePartition}/${offset}/${delivery}`;
}
