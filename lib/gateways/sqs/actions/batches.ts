/** This module holds the rules that all batch actions share. */

import type { FailedEntry } from "../action.ts";
import { SqsError, toSqsError } from "../errors.ts";

export const MAX_BATCH = 10;
const ENTRY_ID = /^[\w-]{1,80}$/;

type Entries = readonly { readonly Id: string }[];

export function checkEntries(action: string, entries: Entries): void {
  if (entries.length === 0) {
    const message = `There should be at least one ${action}RequestEntry in the request.`;
    throw new SqsError("EmptyBatchRequest", message);
  }
  if (entries.length > MAX_BATCH) {
    throw new SqsError(
      "TooManyEntriesInBatchRequest",
      `Maximum number of entries per request are ${MAX_BATCH}. You have sent ${entries.length}.`,
    );
  }
  const ids = new Set<string>();
  for (const { Id } of entries) {
    if (!ENTRY_ID.test(Id)) {
      throw new SqsError(
        "InvalidBatchEntryId",
        "A batch entry id can only contain alphanumeric characters, hyphens and underscores. It " +
          "can be at most 80 letters long.",
      );
    }
    if (ids.has(Id)) throw new SqsError("BatchEntryIdsNotDistinct", `Id ${Id} repeated.`);
    ids.add(Id);
  }
}

/** Returns the result of `check`, or the error with which it refuses an entry. */
export function orRefusal<T>(check: () => T): T | SqsError {
  try {
    return check();
  } catch (thrown) {
    return toSqsError(thrown);
  }
}

/** Runs the entries that were not refused, and returns one outcome for every entry. */
export async function runAccepted<Entry, Result>(
  entries: readonly (Entry | SqsError)[],
  run: (accepted: Entry[]) => Promise<readonly (Result | SqsError)[]>,
): Promise<(Result | SqsError)[]> {
  const accepted = entries.filter((entry): entry is Entry => !(entry instanceof SqsError));
  const results = accepted.length === 0 ? [] : await run(accepted);
  let next = 0;
  return entries.map((entry) => entry instanceof SqsError ? entry : results[next++]);
}

/** Returns the response to a batch. Like Amazon's, it has no empty lists. */
export function batchResponse<Result extends object>(
  entries: Entries,
  outcomes: readonly (Result | SqsError)[],
) {
  const successful: (Result & { Id: string })[] = [];
  const failed: FailedEntry[] = [];
  for (const [index, outcome] of outcomes.entries()) {
    const { Id } = entries[index];
    if (outcome instanceof SqsError) {
      const { senderFault: SenderFault, code: Code, message } = outcome;
      failed.push({ Id, SenderFault, Code, Message: message.toWellFormed() });
    } else successful.push({ Id, ...outcome });
  }
  return {
    Successful: successful.length === 0 ? undefined : successful,
    Failed: failed.length === 0 ? undefined : failed,
  };
}

/** Returns the result of an action that has a single entry, or throws its error. */
export function onlyResult<Result>([outcome]: readonly (Result | SqsError)[]): Result {
  if (outcome instanceof SqsError) throw outcome;
  return outcome;
}
