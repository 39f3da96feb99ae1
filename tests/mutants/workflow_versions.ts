/**
 * These mutants break what lets a workflow outlive the releases of its code. Each is killed by the
 * stored plan of the mix with the same name, unless it names another test.
 */

import type { Mutant } from "./mutant.ts";

const STEPS = "lib/coordinator/workflows";

const FAULTS: readonly (Omit<Mutant, "killers"> & Partial<Mutant>)[] = [
  {
    name: "clean-up-overtakes-running-step",
    file: `${STEPS}/cancellations.ts`,
    find: "? delivery !== index",
    put: "? false",
    breaks: "A running job with a version is cancelled before its steps are stored.",
  },
  {
    name: "late-signal-is-stored",
    file: `${STEPS}/signal_writes.ts`,
    find: " || refusesSignal(record, name)) return;",
    put: ") return;",
    breaks: "A signal that has missed its wait's timeout is accepted, and deleted with its job.",
  },
  {
    name: "late-signal-is-acknowledged",
    file: `${STEPS}/step_tracker.ts`,
    find: 'if (isLate()) return "late" as const;',
    put: 'if (isLate()) return "stored" as const;',
    breaks: "The sender of a signal that a wait has refused is told that it was stored.",
  },
  {
    name: "replacement-overtakes-cancelled-job",
    file: `${STEPS}/postponed_jobs.ts`,
    find: "if (mustAwaitSameId(machine, owner, message)) {",
    put: "if (message.key !== null && mustAwaitSameId(machine, owner, message)) {",
    breaks: "A job without a key starts while a cancelled job with its id still runs a step.",
  },
  {
    name: "restored-replacement-overtakes-cancelled-job",
    file: `${STEPS}/replacements.ts`,
    find: "    const { topic, partition } = state.sharePartition(sharePartition)!;",
    put: "    const { topic, partition, table } = state.sharePartition(sharePartition)!;\n" +
      '    if (table.at(offset)?.state !== "leased") continue;',
    breaks: "After a restore, a job starts before the cancelled job with its id has been finished.",
    killers: ["tests/coordinator/workflows/replacements_test.ts"],
    filter: "after a restore",
  },
  {
    name: "completion-undoes-cancellation",
    file: `${STEPS}/cancellations.ts`,
    find: "if (!records.of(owner.number)?.cancelled.size) return;",
    put: "if (records) return;",
    breaks:
      "A job that is cancelled in its last step is done, although its caller was told otherwise.",
  },
  {
    name: "restart-forgets-signal-ids",
    file: `${STEPS}/step_writes.ts`,
    find: "{ version: null, restarts, state,",
    put: "{ signalIds: [], version: null, restarts, state,",
    breaks: "A signal that is repeated after a restart counts twice.",
  },
  {
    name: "death-sends-clean-up-twice",
    file: `${STEPS}/endings.ts`,
    find: "{ endMessages, isCleanedUp: true }",
    put: "{ isCleanedUp: true }",
    breaks: "The removal of a dead job sends again the messages that its death has sent.",
  },
  {
    name: "older-worker-receives-newer-job",
    file: `${STEPS}/postponed_jobs.ts`,
    find: "worker.version < highestVersion)",
    put: "worker.version < Math.min(highestVersion, 1))",
    breaks: "An older worker continues a job in which a newer one has stored steps.",
  },
];

export const workflowVersionMutants: readonly Mutant[] = FAULTS.map((fault) => ({
  killers: ["tests/verify/sim/mix/plans_slow_test.ts"],
  filter: `${fault.name}.json`,
  ...fault,
}));
