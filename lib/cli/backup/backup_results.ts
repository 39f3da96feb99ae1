/** This module reads the results of a work group's jobs for a backup, and the ids of its open jobs. */

import { batched } from "../../base/batched.ts";
import { callCoordinatorOf } from "../../queue/client/connection/coordinators.ts";
import type { SavedWork } from "../../queue/client/jobs/work_groups.ts";
import { type ResultPage, saveIdsMethod, saveResultsMethod } from "../../queue/protocol/mod.ts";
import type { BackupContext } from "./backup_source.ts";

const REQUEST_MS = 30_000;
const PAGE_BYTES = 256 * 1024;
/** An upper bound for the encoded size of a result without its texts. */
const FIELD_BYTES = 120;

/** A share partition whose job states have been read, with its number at that time. */
export interface ReadPartition {
  readonly topic: string;
  readonly partition: number;
  readonly number: number;
}

/**
 * Reads the ids and then the results, after the states of the jobs. A job that was saved as finished
 * therefore has its result, and every other job has its id in one of the two lists.
 */
export async function readResults(
  { client }: BackupContext,
  group: string,
  sharePartitions: readonly ReadPartition[],
): Promise<ResultPage> {
  const [ids, results]: [ResultPage["ids"][number][], ResultPage["results"][number][]] = [[], []];
  for (const { topic, partition, number: sharePartition } of sharePartitions) {
    for (let from: number | null = 0; from !== null;) {
      const request: { group: string; sharePartition: number; from: number } = {
        group,
        sharePartition,
        from,
      };
      const page = await callCoordinatorOf(client, group, saveIdsMethod, request, REQUEST_MS);
      for (const one of page.ids) ids.push({ ...one, topic, partition });
      from = page.next;
    }
  }
  const owners = new Map(sharePartitions.map((one) => [one.number, one]));
  // The results that are added during the backup are left out, or a busy group would never be read.
  for (let [from, end] = [0, Infinity]; from < end;) {
    const page = await callCoordinatorOf(
      client,
      group,
      saveResultsMethod,
      { group, from },
      REQUEST_MS,
    );
    for (const result of page.results) {
      const { topic, partition } = owners.get(result.sharePartition) ?? {};
      if (topic !== undefined) results.push({ ...result, topic, partition: partition! });
    }
    [from, end] = [page.next ?? Infinity, Math.min(end, page.end)];
  }
  return { results, ids };
}

/** Returns the results of some of a group's partitions, in pages that fit into a request. */
export function* pagesOfResults(
  { results: saved }: SavedWork,
  isCopied: (job: { topic: string; partition: number }) => boolean,
): Generator<ResultPage, void, void> {
  // A UTF-16 code unit takes at most three bytes.
  const sizeOf = (...texts: (string | null | undefined)[]) =>
    texts.reduce((sum, text) => sum + 3 * (text?.length ?? 0), FIELD_BYTES);
  const ids = saved?.ids.filter(isCopied) ?? [];
  for (const page of batched(ids, ({ topic, id }) => sizeOf(topic, id), PAGE_BYTES)) {
    yield { results: [], ids: page };
  }
  const sizeOfResult = ({ topic, id, value, error }: ResultPage["results"][number]) =>
    sizeOf(topic, id, value, error?.worker, error?.message, error?.stack);
  for (const page of batched(saved?.results.filter(isCopied) ?? [], sizeOfResult, PAGE_BYTES)) {
    yield { results: page, ids: [] };
  }
}
