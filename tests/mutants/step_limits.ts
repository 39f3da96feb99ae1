/** This module lists the mutants of the limits of job records and of the outbox. */

import type { Mutant } from "./mutant.ts";

const KILLERS = ["tests/queue/steps/step_limits_test.ts"];

export const stepLimitMutants: readonly Mutant[] = [
  {
    name: "records-never-withhold-jobs",
    file: "lib/queue/coordinator/work_groups/steps/step_limits.ts",
    find: "if (used < THRESHOLD) return false;",
    put: "if (used < Infinity) return false;",
    breaks: "Fresh jobs start until their records have filled the memory.",
    killers: KILLERS,
  },
  {
    name: "early-signals-withhold-their-jobs",
    file: "lib/queue/coordinator/work_groups/steps/step_limits.ts",
    find: "bytes - earlyBytes",
    put: "bytes",
    breaks: "Signals for jobs that have not started keep those jobs from ever starting.",
    killers: KILLERS,
  },
  {
    name: "keyed-children-withheld",
    file: "lib/queue/coordinator/work_groups/dispatch/job_picker.ts",
    find: "withholdsFresh && !partition.listsOnlyChildren",
    put: "withholdsFresh",
    breaks: "A child with a key never starts in a large ordered group, so its parent never ends.",
    killers: KILLERS,
    filter: "gets its key from a fresh job",
  },
  {
    name: "outbox-compared-with-average",
    file: "lib/queue/coordinator/work_groups/steps/step_limits.ts",
    find: "share >= outboxBytes",
    put: "share >= outbox.bytes",
    breaks: "Two groups take turns to fill the outbox without a bound.",
    killers: KILLERS,
  },
  {
    name: "dropped-messages-remembered-for-ever",
    file: "lib/queue/coordinator/work_groups/outbox/outbox.ts",
    find: "newestFirst.slice(MAX_DROPPING_GROUPS)",
    put: "newestFirst.slice(Infinity)",
    breaks: "Every group that has dropped a message stays in the snapshot.",
    killers: KILLERS,
  },
  {
    name: "children-overtake-their-key",
    file: "lib/queue/coordinator/work_groups/dispatch/child_keys.ts",
    find: "offsets.findLast(isReady)",
    put: "offsets.find(isReady)",
    breaks: "At the limit on records, a child starts before earlier jobs with its key.",
    killers: KILLERS,
  },
  {
    name: "revived-jobs-wait-for-withheld-ones",
    file: "lib/queue/coordinator/work_groups/dispatch/ordered_jobs.ts",
    find: "this.locks.hasReturning && this.options.startsOnlyChildren()",
    put: "false",
    breaks: "At the limit on records, an ordered group never runs the dead jobs that are retried.",
    killers: KILLERS,
    filter: "dead jobs that are retried",
  },
  {
    name: "children-stay-fresh-without-order",
    file: "lib/queue/coordinator/work_groups/dispatch/partition_jobs.ts",
    find: "if (this.areChildrenMarked) return;",
    put: "if (!this.areChildrenMarked) return;",
    breaks: "At the limit on records, a child never starts once its group is no longer ordered.",
    killers: KILLERS,
    filter: "ceased to be ordered",
  },
  {
    name: "delayed-save-overwrites-cursor",
    file: "lib/queue/coordinator/work_groups/steps/step_writes.ts",
    find: "lastSave.sequence >= sequence",
    put: "lastSave.sequence === sequence",
    breaks: "A delayed save moves a cursor back, so that saved work is repeated.",
    killers: ["tests/queue/steps/changes_test.ts"],
  },
];
