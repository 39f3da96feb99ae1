/** This module sends the writes of a run with the version of its worker. */

import type { StepResponse } from "../../protocol/jobs/job_steps.ts";
import type { StepCall, StepHost } from "./step_host.ts";
import { requestOf, resultOf } from "./step_requests.ts";
import type { UncalledSteps } from "./uncalled_steps.ts";

export class RunVersion {
  /** Whether the job began with a version, so that its handler must match its whole record. */
  readonly isStrict: boolean;
  isCancelling = false;
  private isStored: boolean;
  private storing: Promise<unknown> | null = null;

  constructor(private readonly host: StepHost, private readonly uncalled: UncalledSteps) {
    this.isStrict = host.versioned.version > 0;
    this.isStored = !host.versioned.needsVersion;
  }

  /** Returns the kind of the wait with this name that an earlier run has left open. */
  kindOfOpenWait(name: string): string | undefined {
    return this.host.versioned.openWaits.find((wait) => wait.name === name)?.kind;
  }

  /** Keeps the job from older workers before a step has its effect. Returns null if that is done. */
  store(): Promise<unknown> | null {
    if (this.isStored) return null;
    return this.storing ??= this.send(requestOf({ kind: "version", name: "" }), resultOf);
  }

  /** Resolves with what `read` makes of the response. */
  send<Value>(
    call: StepCall,
    read: (host: StepHost, response: StepResponse) => Value,
  ): Promise<Value> {
    const { host } = this;
    // A rollback must still reach a job that this worker has only replayed.
    const isReplay = this.uncalled.hasRequired ||
      (this.isStrict && this.kindOfOpenWait(call.name) === call.kind);
    call.version = isReplay ? 0 : host.workerVersion;
    return host.store(call).then((response) => {
      this.isStored ||= call.version > 0 && response.status === "stored";
      if (response.isCancelling) this.isCancelling = host.job.isDraining = true;
      return read(host, response);
    });
  }
}
