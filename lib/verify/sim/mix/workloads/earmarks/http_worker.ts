/** This worker polls over HTTP as `_supervisor/polls.py` of the Python library does. */

import { ignoreBecause } from "../../../../../base/async/ignored_failures.ts";
import type { Session } from "../../session.ts";
import { type Input, QUEUE } from "./ledger.ts";

interface Taken {
  readonly jobs: readonly { job: string; offset: number; attempt: number; message: string }[];
  readonly list_above?: number;
}

const ROUTE = `POST /topics/${QUEUE}/groups/${QUEUE}`;
const WAIT_SECONDS = 2;
const OPTIONS = { timeoutMs: 5_000, headers: { "trilog-knows-list-above": "true" } };
const PAUSE_MS = 10;

export async function pollForJobs(
  session: Session,
  concurrency: number,
  run: (input: Input, offset: number, attempt: number) => Promise<void>,
): Promise<never> {
  const worker = session.client.newRequestId().replaceAll(/\W/g, "").padEnd(16, "_").slice(0, 32);
  const held = new Set<string>();
  const handle = async ({ job, offset, attempt, message }: Taken["jobs"][number]) => {
    held.add(job);
    await run(JSON.parse(message), offset, attempt);
    await session.retried(() => session.http(`${ROUTE}/done`, { job }, OPTIONS))
      .catch(ignoreBecause("a job that has not finished starts again, which the ledger judges"));
    held.delete(job);
  };
  let mustList: boolean = false;
  for (let sequence = 1;; sequence += 1) {
    while (held.size >= concurrency) await session.sleep(PAUSE_MS);
    const max = concurrency - held.size;
    const fields = { worker, sequence, max, wait_seconds: WAIT_SECONDS };
    const taken: Taken | null = await session
      .http<Taken>(`${ROUTE}/take`, { ...fields, held: mustList ? [...held] : undefined }, OPTIONS)
      .catch(ignoreBecause("the next request lists the jobs", null));
    mustList = taken === null || taken.list_above !== undefined;
    sequence = Math.max(sequence, taken?.list_above ?? 0);
    if (taken === null) await session.sleep(10 * PAUSE_MS);
    for (const job of taken?.jobs ?? []) void handle(job);
  }
}
