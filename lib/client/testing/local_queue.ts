/** This module runs the handler of a queue once, without a worker. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { clockWithRealTurns } from "../../base/time/system_clock.ts";
import type { ProgramDefaults } from "../queues/queue_defaults.ts";
import type { QueueHandler, QueueOptions } from "../queues/queue_types.ts";
import { runnerOf } from "../queues/queue_worker.ts";
import type { StepClock } from "../workflows/step_order.ts";
import type { Job } from "../workers/job.ts";
import { PermanentError } from "../workers/job_errors.ts";

export const turnClock: StepClock = clockWithRealTurns();

export interface LocalQueue {
  readonly name: string;
  /** The topic, if it does not have the same name. */
  readonly topic?: string;
  readonly declared: QueueOptions & ProgramDefaults;
  readonly handler: QueueHandler<unknown, unknown>;
}

export function startHandler({ declared, handler }: LocalQueue, job: Job): void {
  runnerOf(declared, handler)(job).then(
    (result) => job.reportMovedOn(result),
    (thrown) => {
      const error = thrown ?? `The handler threw ${thrown}`;
      return error instanceof PermanentError ? job.reject({ error }) : job.retry({ error });
    },
  ).catch(ignoreBecause("the job has reported the outcome of its attempt"));
}
