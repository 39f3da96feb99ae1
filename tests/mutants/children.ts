/** This module lists the mutants of the order, the timeouts and the cancellation of children. */

import type { Mutant } from "./mutant.ts";

const GROUPS = "lib/queue/coordinator/work_groups";
const KILLERS = ["tests/queue/steps/families_test.ts"];

export const childMutants: readonly Mutant[] = [
  {
    name: "all-children-promoted-at-once",
    file: `${GROUPS}/dispatch/partition_scan.ts`,
    find: "onChild(record.offset, priority, record.key !== null);",
    put:
      'if (record.key === null) changes.add(number, "mark_delivered", record.offset, record.offset + 1);',
    breaks: "A retry or a woken job waits for the whole backlog of children.",
    killers: KILLERS,
    filter: "backlog of children",
  },
  {
    name: "promotions-starve-returning-jobs",
    file: `${GROUPS}/dispatch/child_promotion.ts`,
    find: "<= promotedAtMs) return false;",
    put: "< 0) return false;",
    breaks: "Promoted children keep arriving ahead of a retry or a woken job.",
    killers: KILLERS,
    filter: "backlog of children",
  },
  {
    name: "children-stay-behind-fresh-jobs",
    file: `${GROUPS}/dispatch/child_promotion.ts`,
    find: "!this.children?.has(next.from) ||",
    put: "",
    breaks: "No child starts until the whole backlog of parents has begun.",
    killers: KILLERS,
    filter: "backlog of children",
  },
  {
    name: "dead-children-outlive-cancellation",
    file: `${GROUPS}/steps/children.ts`,
    find: 'includesDead && ending.state === "dead"',
    put: "false",
    breaks: "A child that has died once does the work of its cancelled parent when it is retried.",
    killers: KILLERS,
    filter: "dead and retried",
  },
  {
    name: "timeout-cancels-no-child",
    file: `${GROUPS}/steps/step_writes.ts`,
    find: "groupJobOf(owner, offset), [step])",
    put: "groupJobOf(owner, offset), [])",
    breaks: "A parent waits for its children beyond its timeout.",
    killers: KILLERS,
    filter: "timeout",
  },
  {
    name: "timeout-misses-unsent-child",
    file: `${GROUPS}/steps/children.ts`,
    find: "if (isAwaited && !isLate) return;",
    put: "if (isAwaited) return;",
    breaks: "A child that was still in the outbox at its parent's timeout is never cancelled.",
    killers: KILLERS,
    filter: "timeout",
  },
  {
    name: "reset-loses-rescanned-children",
    file: `${GROUPS}/steps/endings.ts`,
    find: "link === null || offset >= rescannedFrom",
    put: "link === null",
    breaks: "After a reset, a parent is told that its child is lost, and the child then runs.",
    killers: KILLERS,
    filter: "reset",
  },
  {
    name: "retry-ignores-suspended-jobs",
    file: `${GROUPS}/job_search.ts`,
    find: 'suspended: "wake",',
    put: "",
    breaks: "A job stays in a wait that a deployment has removed.",
    killers: KILLERS,
    filter: "has removed",
  },
  {
    name: "id-names-only-added-jobs",
    file: "lib/queue/client/jobs/job_group.ts",
    find: "settings.keepResultsMs ? await",
    put: "settings.keepResultsMs && remembered.length === 0 ? await",
    breaks: "`get` and `cancel` miss a job that has continued itself under its id.",
    killers: KILLERS,
    filter: "under its id",
  },
];
