/** This module lists the mutants of deliveries that are sent before their entry is committed. */

import type { Mutant } from "./mutant.ts";

const FOLDER = "lib/coordinator/jobs";
const EARLY = `${FOLDER}/dispatch/early_delivery.ts`;
const KILLERS = ["tests/coordinator/jobs/early_delivery_test.ts"];

export const earlyDeliveryMutants: readonly Mutant[] = [
  {
    name: "deposed-leader-delivers-early",
    file: EARLY,
    find: " && ageMs < CONFIRMATION_LIFETIME_MS",
    put: " && ageMs <= Infinity",
    breaks: "A deposed leader starts a job that was cancelled or finished elsewhere.",
    killers: KILLERS,
  },
  {
    name: "new-coordinator-holds-nothing",
    file: `${FOLDER}/assembly.ts`,
    find: "this.early.isOnHold(group.name) || ",
    put: "",
    breaks: "After a failover, a job runs in two workers at once.",
    killers: KILLERS,
  },
  {
    name: "failed-entry-holds-nothing",
    file: EARLY,
    find: "if (mayBeLost) this.holdAll();",
    put: "",
    breaks: "After a failed write, a job runs in two workers at once.",
    killers: KILLERS,
  },
  {
    name: "lost-delivery-is-not-adopted",
    file: "lib/coordinator/jobs/requests/request_intake.ts",
    find: "if (unrecorded.length > 0) await",
    put: "if (false) await",
    breaks: "The outcome of a job is ignored, and its attempt is not counted.",
    killers: KILLERS,
  },
  {
    name: "cancelled-job-starts-early",
    file: `${FOLDER}/coordinator.ts`,
    find: "queuedChanges.length === 0 ? this.early.availableId() : 0",
    put: "this.early.availableId()",
    breaks: "A job starts although its cancellation is in the same entry.",
    killers: KILLERS,
  },
];
