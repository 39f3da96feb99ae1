/** This module asks for the jobs of the workload `agents` as a worker of 0.9.0 does, and releases them. */

import { callCoordinatorOf } from "../../../../../client/connection/coordinators.ts";
import { versionedWorkMethod, type WorkRequest } from "../../../../../protocol/mod.ts";
import type { Call } from "../../history.ts";
import type { Session } from "../../session.ts";
import type { MixWorld } from "../../world.ts";
import { EMPTY_REQUEST } from "../tenants/raw_clients.ts";
import { AGENTS } from "./ledger.ts";

const TIMEOUT_MS = 5_000;

export function takeAsOldWorker(
  { judge, operations }: MixWorld,
  session: Session,
  maxWaitMs: number,
): Promise<Call> {
  const { client } = session;
  const worker = {
    ...EMPTY_REQUEST,
    group: AGENTS,
    topics: [AGENTS],
    worker: client.newRequestId(),
    knowsSteps: true,
    knowsFailures: true,
    version: 1,
  };
  const work = (fields: Partial<WorkRequest>) =>
    callCoordinatorOf(client, AGENTS, versionedWorkMethod, { ...worker, ...fields }, TIMEOUT_MS);
  return session.call({ kind: "take_agents", subject: AGENTS }, async () => {
    const { jobs } = await work({ sequence: 1, maxJobs: 4, maxWaitMs });
    const results = jobs.map(({ sharePartition, offset, delivery, largeValues }) => {
      operations.add("old_deliveries", 1);
      judge.require(
        !largeValues,
        "Only a worker that knows large values receives a job that has any",
        () => `the job at offset ${offset} has ${largeValues!.length}`,
      );
      const outcome = "release" as const;
      return { sharePartition, offset, delivery, outcome, delayMs: null, error: null };
    });
    if (results.length > 0) await work({ results });
  });
}
