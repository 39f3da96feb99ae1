/** This module lists the mutants of debouncing. */

import type { Mutant } from "./mutant.ts";

const GROUPS = "lib/queue/coordinator/work_groups";
const DEBOUNCER = `${GROUPS}/dispatch/debouncer.ts`;
const killers = ["tests/queue/work_groups/debounce_test.ts"];

export const debounceMutants: readonly Mutant[] = [
  {
    name: "burst-outlasts-its-longest-wait",
    file: DEBOUNCER,
    find: "Math.floor(burst.beganAtMs + setting.longestMs)",
    put: "Infinity",
    breaks: "A key with frequent jobs never becomes due.",
    killers,
    filter: "never ends",
  },
  {
    name: "busy-key-starves-behind-backlog",
    file: DEBOUNCER,
    find: "return !keepsPlace;",
    put: "return true;",
    breaks: "Each successor joins the end of the backlog, so that its key never runs.",
    killers,
    filter: "not starved",
  },
  {
    name: "job-overtakes-forgotten-burst",
    file: DEBOUNCER,
    find: "? forgottenMs :",
    put: "? 0 :",
    breaks: "After a failover, a job with an expiry runs before an older job of its key.",
    killers,
    filter: "keeps the order",
  },
  {
    name: "child-overtakes-debounced-job",
    file: DEBOUNCER,
    find: "previous === undefined ? forgottenMs : this.dueTimeOf(previous)",
    put: "0",
    breaks: "A job that is not debounced runs before an older job of its key.",
    killers,
    filter: "in their order",
  },
  {
    name: "bursts-exceed-the-memory-budget",
    file: DEBOUNCER,
    find: "limits.debouncedKeysBytes ?? Infinity",
    put: "Infinity",
    breaks: "A leader remembers more keys than its share of the memory allows.",
    killers,
    filter: "without room",
  },
  {
    name: "debouncing-thins-unscanned-backlog",
    file: "lib/queue/coordinator/machine.ts",
    find: "begun?.table.extendBacklog(backlogEnd);",
    put: "",
    breaks: "Jobs that were added before the setting are superseded.",
    killers,
    filter: "never thinned",
  },
  {
    name: "overlapping-changes-thin-backlog",
    file: `${GROUPS}/group_registration.ts`,
    find: "switchesOn ? table.next : 0",
    put: "0",
    breaks: "A request that overlaps the end of debouncing switches it on without a backlog.",
    killers,
    filter: "overlapping calls",
  },
  {
    name: "order-outlasts-debouncing",
    file: `${GROUPS}/limits/feature_settings.ts`,
    find: "ordered && !isOrderImplied",
    put: "ordered",
    breaks: "A group that was ordered only for its debouncing stays so after a rollback.",
    killers: ["tests/queue/work_groups/feature_settings_test.ts"],
    filter: "the order ends",
  },
  {
    name: "signalled-job-is-superseded",
    file: `${GROUPS}/superseding.ts`,
    find: "records.get(number, from) === undefined && ",
    put: "",
    breaks: "An entry stores a signal for a job, and supersedes that job.",
    killers,
    filter: "state machine",
  },
  {
    name: "job-superseded-without-successor",
    file: `${GROUPS}/superseding.ts`,
    find: " && isUnfinished(owner, successor!)",
    put: "",
    breaks: "A job is superseded although the admission of its successor had no effect.",
    killers,
    filter: "state machine",
  },
];
