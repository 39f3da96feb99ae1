/** A worker reads the large values of its jobs, and stores their steps, through this class. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { every } from "../../base/async/periodic.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { Delivery, StepRequest, StepResponse, WorkJob } from "../../protocol/mod.ts";
import { FENCED, StepSender } from "../workflows/step_sender.ts";
import {
  lostValueError,
  needsUpload,
  type ReadValues,
  ValueTransfers,
} from "../workflows/value_transfers.ts";
import type { Job } from "./job.ts";
import type { WorkAccess } from "./work_options.ts";

/** A lease is renewed after a third of its time, so a piece that takes this share never ends it. */
const PIECE_SHARE_OF_LEASE = 1 / 8;
const MAX_PIECE_MS = 1_000;
const RESTARTS_PER_TIMEOUT = 4;
const MAX_RESTART_INTERVAL_MS = 60_000;

export class WorkerSteps {
  private readonly sender: StepSender;
  private readonly transfers: ValueTransfers;
  /** The jobs of which a request has failed, so that a repeated step may find another value stored. */
  private readonly jobsInDoubt = new WeakSet<Job>();
  private timeoutMs = 0;

  constructor(private readonly access: WorkAccess, group: string) {
    this.sender = new StepSender(access, group);
    this.transfers = new ValueTransfers(access, group);
  }

  adoptLimits(leaseMs: number, timeoutMs: number): void {
    this.timeoutMs = timeoutMs;
    this.transfers.pieceMs = Math.min(MAX_PIECE_MS, PIECE_SHARE_OF_LEASE * leaseMs);
  }

  readValues(delivered: WorkJob, isAbandoned: () => boolean): Promise<ReadValues> {
    const read = () => this.transfers.read({ job: delivered, isAbandoned }, delivered.largeValues!);
    return this.withoutTimeout(delivered, null, read);
  }

  /**
   * Resolves with the coordinator's response, whose `value` is the stored one even if it is large.
   * `onResponse` receives it first.
   */
  async store(
    request: StepRequest,
    job: Job,
    isAbandoned: () => boolean,
    onResponse: (response: StepResponse) => void,
  ): Promise<StepResponse> {
    let response;
    try {
      response = needsUpload(request) ? null : await this.sender.store(request, isAbandoned);
      while (response === null || response.error?.code === "upload_needed") {
        const uploaded = await this.upload(request, job, isAbandoned);
        // One more `await` behind the response would let the later steps of its batch overtake it.
        response = await this.sender.store(uploaded, isAbandoned);
      }
      if (response.largeValue) {
        // A repeated request can find its own value moved. Reading it would let later steps overtake it.
        response = this.jobsInDoubt.has(job)
          ? await this.withStoredValue(request, response, isAbandoned)
          : { ...response, value: request.value };
      }
    } catch (thrown) {
      this.jobsInDoubt.add(job);
      throw toTrilogError(thrown);
    }
    onResponse(response);
    return response;
  }

  private async withStoredValue(
    request: StepRequest,
    response: StepResponse,
    isAbandoned: () => boolean,
  ): Promise<StepResponse> {
    const value = { name: request.name, ...response.largeValue! };
    const { texts, stop } = await this.transfers.read({ job: request, isAbandoned }, [value]);
    if (stop?.status === "lost") throw lostValueError(stop.name);
    return stop === null ? { ...response, value: texts.get(value.name)! } : FENCED;
  }

  private upload(request: StepRequest, job: Job, isAbandoned: () => boolean) {
    const upload = () =>
      this.transfers.uploaded({ job: request, isAbandoned }, request, this.access.newRequestId());
    return request.restartsTimeout ? this.withoutTimeout(request, job, upload) : upload();
  }

  /**
   * Keeps a job from timing out during a transfer, which is no work of its handler. The pieces alone
   * would not do that, because they may wait long for their turns, or for the end of an outage.
   */
  private async withoutTimeout<Result>(
    delivery: Delivery,
    job: Job | null,
    transfer: () => Promise<Result>,
  ): Promise<Result> {
    if (this.timeoutMs === 0) return await transfer();
    let isRestarting = false;
    const restart = () => {
      job?.timeout?.restart();
      if (isRestarting) return;
      isRestarting = true;
      void this.transfers.restartTimeout(delivery)
        .catch(ignoreBecause("the transfer meets the same error"))
        .finally(() => isRestarting = false);
    };
    const intervalMs = Math.min(this.timeoutMs / RESTARTS_PER_TIMEOUT, MAX_RESTART_INTERVAL_MS);
    const timer = every(this.access.clock, Math.ceil(intervalMs), restart);
    // A step may have used most of its time.
    if (job !== null) restart();
    try {
      return await transfer();
    } finally {
      timer.cancel();
    }
  }
}
