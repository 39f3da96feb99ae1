/** A coordinator forgets a result after `keepResultsMs` or an eviction, but the history keeps it. */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { MAX_RESULT_BYTES, type WireJobStatus } from "../../protocol/mod.ts";
import { findJob } from "../search/find_job.ts";
import type { SearchAccess } from "../search/search_sources.ts";
import { validJson } from "./job_json.ts";

/** The codes that mean that the history has no entry which the user may read. */
const ABSENT_CODES = ["no_such_job", "not_authorized", "no_such_group"];

/**
 * Returns the status of a forgotten job as its history has it, or else unchanged. The search sends no
 * further request once `isOver` returns true.
 */
export async function statusFromHistory(
  access: SearchAccess,
  group: string,
  job: WireJobStatus,
  isOver: () => boolean,
): Promise<WireJobStatus> {
  const client: SearchAccess = {
    clock: access.clock,
    topic: (name) => access.topic(name),
    latestMetadata: async () => await access.latestMetadata?.(),
    async partitionRequest(topic, partition, method, request, options) {
      if (isOver()) throw new TrilogError("cancelled", "Cannot read the history: the wait is over");
      return await access.partitionRequest(topic, partition, method, request, options);
    },
  };
  const found = await findJob(client, group, { address: job, id: null }).catch((thrown) => {
    if (!ABSENT_CODES.includes(toTrilogError(thrown).code)) throw thrown;
  });
  if (!found?.entry) return job;
  const { state, attempts, runMs, successor, enqueuedAtMs, endedAtMs } = found;
  const ending = { state, attempts, runMs, successor, enqueuedAtMs, endedAtMs };
  // Any producer of a history can write an entry, and responses embed this text as it is.
  const value = validJson(found.result, MAX_RESULT_BYTES);
  const error = state === "done" ? null : found.errors.at(-1) ?? null;
  return { ...job, ...ending, id: job.id ?? found.id, value, error };
}
