/** This module validates the options of a search, and converts them to the protocol's form. */

import { utf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import {
  DEFAULT_FOUND_JOBS,
  MAX_FOUND_JOBS,
  SEARCHED_STATES,
  type SearchFilter,
} from "../../protocol/topics/search.ts";
import { JSON_PUNCTUATION, requireValidFilter } from "../../protocol/topics/search_matching.ts";
import { parseJobAddress } from "../../protocol/jobs/job_address.ts";
import { choiceOption, flagOption, integerOption, requireKnownOptions } from "../options.ts";
import type { JobSearchOptions } from "./search_types.ts";

export const FILTER_NAMES = [
  "address",
  "idPrefix",
  "key",
  "state",
  "text",
  "ignoreSpacing",
  "since",
  "until",
  "endedSince",
  "endedUntil",
];

export interface SearchQuery {
  readonly filter: SearchFilter;
  readonly after: string | null;
  readonly limit: number;
}

/** Throws `invalid_argument`. An empty text or beginning of an id is no condition. */
export function searchQueryOf(options: JobSearchOptions): SearchQuery {
  requireKnownOptions(options, [...FILTER_NAMES, "after", "limit"]);
  const { address, idPrefix, key, state, text, since, until, endedSince, endedUntil } = options;
  const { ignoreSpacing = false, after = null, limit = DEFAULT_FOUND_JOBS } = options;
  if (integerOption("limit", limit, 1) > MAX_FOUND_JOBS) {
    throw invalid("limit", `a page holds at most ${MAX_FOUND_JOBS} jobs, not ${limit}`);
  }
  const filter = {
    address: address === undefined ? null : parseJobAddress(address),
    idPrefix: textOption("idPrefix", idPrefix) || null,
    key: key === undefined ? null : key instanceof Uint8Array ? key : utf8(textOption("key", key)),
    state: state === undefined ? null : choiceOption("state", state, SEARCHED_STATES),
    text: textOption("text", text) || null,
    ignoreSpacing: flagOption("ignoreSpacing", ignoreSpacing) && JSON_PUNCTUATION.test(text ?? ""),
    sinceMs: since === undefined ? null : Math.ceil(timeOption("since", since)),
    untilMs: until === undefined ? null : Math.floor(timeOption("until", until)),
    endedSinceMs: endedSince === undefined ? null : Math.ceil(timeOption("endedSince", endedSince)),
    endedUntilMs: endedUntil === undefined
      ? null
      : Math.floor(timeOption("endedUntil", endedUntil)),
  };
  requireValidFilter(filter);
  return { filter, after, limit };
}

function textOption(name: string, value = ""): string {
  if (typeof value === "string" && value.isWellFormed()) return value;
  throw invalid(name, "it is not valid text");
}

function timeOption(name: string, value: Date | number): number {
  const timeMs = value instanceof Date ? value.getTime() : value;
  if (typeof timeMs === "number" && !Number.isNaN(timeMs)) {
    return Math.max(0, Math.min(timeMs, limits.timestampMs));
  }
  throw invalid(name, "it is neither a valid Date nor a time in milliseconds since 1970");
}

function invalid(name: string, reason: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot use option ${name}: ${reason}`);
}
