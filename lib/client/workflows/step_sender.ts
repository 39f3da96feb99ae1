/** This module sends the steps of a worker's jobs to their coordinator, in batches and in order. */

import { sleep } from "../../base/time/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import {
  bytesOfAllSent,
  type StepRequest,
  type StepResponse,
  storeStepsMethod,
} from "../../protocol/mod.ts";
import type { PartitionRequests } from "../connection/access.ts";
import { callCoordinatorOf } from "../connection/coordinators.ts";
import { isTransient } from "./value_transfers.ts";

interface PendingStep {
  readonly request: StepRequest;
  /** Whether the worker has given up the job, so that the request need not be repeated. */
  readonly isAbandoned: () => boolean;
  readonly resolve: (response: StepResponse) => void;
  readonly reject: (reason: unknown) => void;
}

const REQUEST_TIMEOUT_MS = 15_000;
const RETRY_DELAY_MS = 100;
/** A step that is refused with one of these codes is sent again, so that its work is not repeated. */
const TRANSIENT_CODES: ReadonlySet<unknown> = new Set(["unavailable", "disk_full"]);
/** With this overhead, a request stays within the size and the number of values of a frame. */
const REQUEST_BYTES = 256 * 1024;
const STEP_OVERHEAD_BYTES = 128;
export const FENCED: StepResponse = {
  status: "fenced",
  value: null,
  attempt: 0,
  error: null,
  failure: null,
  isCancelling: false,
  largeValue: null,
};

export class StepSender {
  private pending: PendingStep[] = [];
  private isSending = false;

  constructor(private readonly access: PartitionRequests, private readonly group: string) {}

  /** Resolves with the coordinator's response. It outlasts a failover and a full disk. */
  store(request: StepRequest, isAbandoned: () => boolean): Promise<StepResponse> {
    return new Promise((resolve, reject) =>
      this.enqueue({ request, isAbandoned, resolve, reject })
    );
  }

  private enqueue(step: PendingStep): void {
    // The check of children needs other servers, and must not delay the steps of other jobs.
    if (step.request.kind === "children") return void this.sendAll([step]);
    this.pending.push(step);
    this.schedule();
  }

  private receive(step: PendingStep, response: StepResponse): void {
    if (!TRANSIENT_CODES.has(response.error?.code)) step.resolve(response);
    else this.access.clock.after(RETRY_DELAY_MS, () => this.enqueue(step));
  }

  private schedule(): void {
    if (this.isSending) return;
    this.isSending = true;
    this.access.clock.nextTurn(() => {
      let bytes = 0;
      const end = this.pending.findIndex(({ request }) =>
        (bytes += bytesOf(request)) > REQUEST_BYTES
      );
      const steps = this.pending.splice(0, end < 0 ? this.pending.length : Math.max(1, end));
      void this.sendAll(steps).finally(() => {
        // The handlers receive these results in the next turn. Their next steps belong in the next
        // batch, which would otherwise leave without them and delay them by a round trip.
        this.access.clock.nextTurn(() => {
          this.isSending = false;
          if (this.pending.length > 0) this.schedule();
        });
      });
    });
  }

  /** Settles all of `steps`, and never rejects. */
  private async sendAll(steps: readonly PendingStep[]): Promise<void> {
    const { access, group } = this;
    for (let remaining = steps;;) {
      for (const { isAbandoned, resolve } of remaining) if (isAbandoned()) resolve(FENCED);
      remaining = remaining.filter(({ isAbandoned }) => !isAbandoned());
      if (remaining.length === 0) return;
      try {
        const request = { group, steps: remaining.map(({ request }) => request) };
        const response = await callCoordinatorOf(
          access,
          group,
          storeStepsMethod,
          request,
          REQUEST_TIMEOUT_MS,
        );
        response.steps.forEach((one, at) => this.receive(remaining[at], one));
        remaining = remaining.slice(response.steps.length);
      } catch (thrown) {
        const error = toTrilogError(thrown);
        if (!isTransient(error)) return remaining.forEach(({ reject }) => reject(error));
        await sleep(access.clock, RETRY_DELAY_MS);
      }
    }
  }
}

function bytesOf({ name, value, error, signals, messages, endMessages }: StepRequest): number {
  const errorLength = error === null ? 0 : error.name.length + error.message.length;
  const length = name.length + (value?.length ?? 0) + errorLength + signals.join("").length;
  // A UTF-16 code unit takes at most three bytes.
  return STEP_OVERHEAD_BYTES + 8 * (4 + signals.length) + 3 * length +
    2 * (bytesOfAllSent(messages) + bytesOfAllSent(endMessages?.map(({ message }) => message)));
}
