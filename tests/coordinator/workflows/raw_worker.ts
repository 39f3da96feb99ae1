/** A worker that sends the protocol's own requests, so that a test decides each of their fields. */

import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { callCoordinatorOf } from "../../../lib/client/connection/coordinators.ts";
import type { Client } from "../../../lib/client/mod.ts";
import { NO_FIELDS } from "../../../lib/client/workflows/step_requests.ts";
import {
  type Delivery,
  type StepRequest,
  storeStepsMethod,
  UNCHANGED_SETTINGS,
  type WorkJob,
  workMethod,
  type WorkRequest,
  type WorkResponse,
  type WorkResult,
} from "../../../lib/protocol/mod.ts";

const DEADLINE_MS = 20_000;

/** The abilities of a Kafka share consumer, and of `trilog work`. */
export const WITHOUT_STEPS = {
  knowsSteps: false,
  knowsFailures: false,
  knowsLargeValues: false,
  knowsLibraryEntries: false,
};

export class RawWorker {
  private readonly id: string;
  private sequence = 0;

  constructor(
    private readonly client: Client,
    private readonly group: string,
    private readonly fields: Partial<WorkRequest> = {},
  ) {
    this.id = client.newRequestId();
  }

  send(fields: Partial<WorkRequest>): Promise<WorkResponse> {
    const { client, group, id: worker } = this;
    return callCoordinatorOf(client, group, workMethod, {
      ...{ group, worker, client: "test", topics: [group], partitionRefs: null, fromEnd: false },
      ...{ settings: UNCHANGED_SETTINGS, results: [], sequence: 0, leased: null, progress: null },
      ...{ maxJobs: 0, maxBytes: 1_000_000, maxWaitMs: 0, immediate: null, version: 0 },
      ...{ knowsSteps: true, isLibrary: false, knowsFailures: true, knowsLargeValues: true },
      knowsLibraryEntries: true,
      ...this.fields,
      ...fields,
    }, DEADLINE_MS);
  }

  poll(maxJobs = 1, maxWaitMs = 3_000): Promise<WorkResponse> {
    return this.send({ sequence: this.sequence += 1, maxJobs, maxWaitMs });
  }

  async take(): Promise<WorkJob | undefined> {
    return (await this.poll()).jobs[0];
  }

  report(job: Delivery, fields: Partial<WorkResult> = {}): Promise<WorkResponse> {
    return this.send({ results: [reportOf(job, fields)] });
  }

  /** Returns the status of the write. */
  async store({ sharePartition, offset, delivery }: Delivery, fields: Partial<StepRequest>) {
    const { client, group, fields: { version = 0 } } = this;
    const steps = [{ ...NO_FIELDS, sharePartition, offset, delivery, version, ...fields }];
    const request = { group, steps };
    const response = await callCoordinatorOf(client, group, storeStepsMethod, request, DEADLINE_MS);
    return response.steps[0].status;
  }
}

export function reportOf(
  { sharePartition, offset, delivery }: Delivery,
  fields: Partial<WorkResult> = {},
): WorkResult {
  const defaults = { outcome: "done", delayMs: null, error: null } as const;
  return { sharePartition, offset, delivery, ...defaults, ...fields };
}

/** Returns the fields of a success with a value, and with a message for each of `topics`. */
export function returning(value: unknown, ...topics: string[]): Partial<WorkResult> {
  const text = JSON.stringify(value);
  const messages = topics.map((topic) => (
    { topic, key: null, value: utf8(text), headers: [], childGroup: null }
  ));
  return { completion: { value: text, runMs: null, messages: topics.length ? messages : null } };
}
