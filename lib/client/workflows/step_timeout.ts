/** This module fails one try of a step at its timeout. It cannot stop the step's function. */

import { formatDuration } from "../../base/text/units.ts";
import { visible } from "../../base/text/visible.ts";
import { afterLongDelay } from "../../base/time/clock.ts";
import type { Scope } from "./message_scopes.ts";
import type { StepHost } from "./step_host.ts";

export class StepTimeout {
  private readonly controller = new AbortController();
  private signalOfStep: AbortSignal | null = null;

  constructor(private readonly host: StepHost, private readonly timeoutMs: number) {}

  /** Aborts at the timeout, or with the job. */
  get signal(): AbortSignal {
    return this.signalOfStep ??= AbortSignal.any([this.controller.signal, this.host.job.signal]);
  }

  run(scope: Scope, work: () => unknown): Promise<unknown> {
    const { host: { clock }, timeoutMs, signal } = this;
    return new Promise((resolve, reject) => {
      const timer = afterLongDelay(clock, timeoutMs, () => {
        const message = `Cannot finish step ${visible(scope.stepName!)}: it ran longer than its ` +
          `timeout of ${formatDuration(timeoutMs)}`;
        const error = Object.assign(new Error(message), { name: "TimeoutError" });
        scope.hasTimedOut = true;
        reject(error);
        this.controller.abort(error);
      });
      // The timer must not keep the process of a stopped worker alive.
      const cancelAtStop = () => signal.reason?.code === "cancelled" && timer.cancel();
      signal.addEventListener("abort", cancelAtStop, { once: true });
      void new Promise((start) => start(work())).then(resolve, reject).finally(() => {
        timer.cancel();
        signal.removeEventListener("abort", cancelAtStop);
      });
    });
  }
}
