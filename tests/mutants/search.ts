/** These mutants make a search miss a job, list one twice, or show one to the wrong user. */

import type { Mutant } from "./mutant.ts";

const PLANS = "tests/verify/sim/mix/plans_slow_test.ts";
const SEARCH = "tests/queue/search/search_test.ts";

export const searchMutants: readonly Mutant[] = [
  {
    name: "search-skips-jobs-that-finish-meanwhile",
    file: "lib/queue/coordinator/search/unfinished_search.ts",
    find: "if (results === undefined || !mayMatchFinished(matcher))",
    put: "if (true)",
    breaks: "A search misses the jobs that finish between two of its pages.",
    killers: [PLANS],
    filter: "search-skips-jobs-that-finish-meanwhile",
  },
  {
    name: "search-skips-uncopied-results",
    file: "lib/queue/client/search/search_sources.ts",
    find: "!hasHistory || uncopied.sequence < nextSequence",
    put: "!hasHistory",
    breaks: "A search misses the finished jobs whose entries have not been appended yet.",
    killers: [SEARCH],
    filter: "as soon as it has finished",
  },
  {
    name: "search-skips-expired-uncopied-results",
    file: "lib/queue/coordinator/search/result_search.ts",
    find: "replacesEntries(request) || ",
    put: "",
    breaks: "A search silently misses a job whose result has expired before it was copied.",
    killers: ["tests/queue/history/copying_test.ts"],
    filter: "finds an expired result",
  },
  {
    name: "search-skips-added-partition",
    file: "lib/queue/coordinator/search/search_service.ts",
    find: "if (groups.length === 0) return;",
    put: "if (true) return;",
    breaks: "A search silently misses the jobs of a partition that has just been added.",
    killers: [SEARCH],
    filter: "has just been added",
  },
  {
    name: "search-lists-first-ending-twice",
    file: "lib/queue/coordinator/search/search_service.ts",
    find: "(cursor ? appliedTimeMs(call) : 0)",
    put: "Math.floor(nowMs)",
    breaks: "A job whose ending is being committed when a search begins is listed twice.",
    killers: [PLANS],
    filter: "search-lists-first-ending-twice",
  },
  {
    name: "search-lists-copies-of-entries",
    file: "lib/queue/client/search/source_reads.ts",
    find: " && !runs.some((run) => covers(run, entry.summary))",
    put: "",
    breaks: "A search lists a job twice if a new coordinator has appended its entry again.",
    killers: [SEARCH],
    filter: "copies of entries",
  },
  {
    name: "search-screens-out-gaps",
    file: "lib/queue/broker/search/batch_screen.ts",
    find: "this.isHistory && bytes.includes(GAP_HEADER)",
    put: "false",
    breaks: "A search that finds nothing does not report the gap in which the job has finished.",
    killers: [SEARCH],
    filter: "copies of entries",
  },
  {
    name: "search-ignores-jobs-before-history",
    file: "lib/queue/client/search/search_sources.ts",
    find: "unrecorded !== null && unrecorded.untilMs >= (sinceMs ?? 0)",
    put: "false",
    breaks: "Switching a history on hides the jobs that have finished before, without an omission.",
    killers: [SEARCH],
    filter: "from before a history",
  },
  {
    name: "search-screens-out-partial-entries",
    file: "lib/queue/broker/search/partition_search.ts",
    find: "needsText, !this.hasUndecided)",
    put: "needsText)",
    breaks: "A search does not say that entries without their inputs could not match.",
    killers: [SEARCH],
    filter: "entries lack the part",
  },
  {
    name: "search-reads-messages-without-permission",
    file: "lib/queue/coordinator/search/search_service.ts",
    find: "    group.requireToConsume();\n",
    put: "",
    breaks: "With the cursor of another user, a search shows the inputs of any queue.",
    killers: ["tests/queue/search/interfaces_test.ts"],
    filter: "a user finds only",
  },
];
