/**
 * This module connects the client library's workers to a coordinator on virtual time. It records
 * their requests, and lets a test change the responses.
 */

import type { TrilogError } from "../../../lib/base/errors.ts";
import {
  type JobHandler,
  JobProcessor,
  type ProcessOptions,
} from "../../../lib/client/workers/job_processor.ts";
import type { WorkAccess, WorkOptions } from "../../../lib/client/workers/work_options.ts";
import { Worker } from "../../../lib/client/workers/worker.ts";
import type { WorkRequest, WorkResponse, WorkResult } from "../../../lib/protocol/jobs/work.ts";
import { WorkWorld } from "./work_world.ts";

export class HandlerWorld extends WorkWorld {
  readonly requests: WorkRequest[] = [];
  /** The fields that replace those of every response. */
  overrides: Partial<WorkResponse> = {};
  /** The error with which every request fails, if any. */
  refusal: TrilogError | null = null;
  private workerCount = 0;

  readonly access = {
    clock: this.clock,
    newRequestId: () => `worker-${this.workerCount++}`,
    partitionRequest: async (_: string, __: number, ___: unknown, request: WorkRequest) => {
      this.requests.push(request);
      if (this.refusal !== null) throw this.refusal;
      return { ...await this.leader.work(request, "host"), ...this.overrides };
    },
  } as unknown as WorkAccess;

  constructor(jobs: number) {
    super();
    for (let at = 0; at < jobs; at += 1) this.produce(0);
  }

  /** The outcomes that the workers have reported, in order. */
  get results(): WorkResult[] {
    return this.requests.flatMap(({ results }) => results);
  }

  worker(options: Partial<WorkOptions> = {}): Worker {
    return new Worker(this.access, ["jobs"], { group: "g", ...options });
  }

  processor(handler: JobHandler, options: Partial<ProcessOptions> = {}): JobProcessor {
    return new JobProcessor(this.access, ["jobs"], { group: "g", ...options }, handler);
  }

  /** Finishes a job behind the back of its worker, as a cancellation does. */
  cancel(offset: number): Promise<void> {
    const [sharePartition] = this.machine.sharePartitionsOf("g");
    return this.settle(this.leader.changeJobs(sharePartition, "finish", offset, offset + 1));
  }
}
