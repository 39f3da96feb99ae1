/** This module lists the keys of a group's jobs. */

import { displayText } from "../../base/encoding/bytes.ts";
import { listKeysMethod, MAX_LISTED_KEYS } from "../../protocol/mod.ts";
import { integerOption, invalidOption } from "../options.ts";
import type { GroupAccess } from "./job_changes.ts";

/** The options of a list of keys. */
export interface JobKeyListOptions {
  /** The maximum number of keys, from 1 to 1,000. The default is 100. */
  readonly limit?: number | undefined;
}

/** The jobs of one key. */
export interface JobKeyCounts {
  /** The key as text, or null for the jobs without a key. */
  readonly key: string | null;
  /** The exact key, which matters if it is not valid UTF-8. */
  readonly keyBytes: Uint8Array | null;
  /**
   * The number of jobs that are ready, blocked, or in the quiet time of a debounced queue. Other
   * delayed jobs and suspended ones do not count.
   */
  readonly waiting: number;
  /** The number of jobs that workers hold. */
  readonly running: number;
}

/** The keys that have waiting or running jobs. */
export interface JobKeyList {
  /** The keys with the most waiting jobs come first. */
  readonly keys: readonly JobKeyCounts[];
  /** The number of keys that were counted, including those beyond the limit. */
  readonly keyCount: number;
  /**
   * Whether every job was counted. If not, the counts are lower bounds, and keys may be missing. A
   * group without `perKey` counts at most 20,000 jobs.
   */
  readonly isComplete: boolean;
}

const DEFAULT_LIMIT = 100;

export async function listKeys(
  access: Pick<GroupAccess, "call">,
  { limit = DEFAULT_LIMIT }: JobKeyListOptions,
): Promise<JobKeyList> {
  if (integerOption("limit", limit, 1) > MAX_LISTED_KEYS) {
    throw invalidOption("limit", limit, `at most ${MAX_LISTED_KEYS}`);
  }
  const { keys, keyCount, isComplete } = await access.call(listKeysMethod, { limit });
  return {
    keys: keys.map(({ key, waiting, running }) => (
      { key: key && displayText(key), keyBytes: key?.slice() ?? null, waiting, running }
    )),
    keyCount,
    isComplete,
  };
}
