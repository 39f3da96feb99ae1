/** These mutants make a search miss a job, or list one twice. */

import type { Mutant } from "./mutant.ts";

const SEARCH = "tests/coordinator/jobs/search/search_test.ts";

export const searchMutants: readonly Mutant[] = [
  {
    name: "search-skips-jobs-that-finish-meanwhile",
    file: "lib/coordinator/jobs/search/unfinished_search.ts",
    find: "if (results === undefined || !mayMatchFinished(matcher))",
    put: "if (true)",
    breaks: "A search misses the jobs that finish between two of its pages.",
    killers: [SEARCH],
    filter: "jobs that finish between two pages",
  },
  {
    name: "search-lists-first-ending-twice",
    file: "lib/coordinator/jobs/search/search_service.ts",
    find: "(cursor ? appliedTimeMs(call) : 0)",
    put: "Math.floor(nowMs)",
    breaks: "A job whose ending is being committed when a search begins is listed twice.",
    killers: [SEARCH],
    filter: "a first ending",
  },
];
