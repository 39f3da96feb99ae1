/**
 * These mutants break the storage of large values. Each is killed by the stored plan of the mix with
 * the same name, unless it names another test.
 */

import type { Mutant } from "./mutant.ts";

const STEPS = "lib/coordinator/workflows";

const FAULTS: readonly (Omit<Mutant, "killers"> & Partial<Mutant>)[] = [
  {
    name: "retention-deletes-referenced-chunk",
    file: `${STEPS}/values/unused_chunks.ts`,
    find: "Math.min(floor, Number.MAX_SAFE_INTEGER));",
    put: "Math.min(floor, Number.MAX_SAFE_INTEGER)) + 1;",
    breaks: "Retention deletes a segment whose last chunk belongs to a value that is in use.",
    killers: ["tests/coordinator/workflows/value_holds_test.ts"],
    filter: "retention ends before",
  },
  {
    name: "moved-value-changes-its-place",
    file: `${STEPS}/step_writes.ts`,
    find: "withStep(record!, { ...step, value: null, largeValue })",
    put: "withStep(withoutStep(record!, step), { ...step, value: null, largeValue })",
    breaks: "A replay receives a value that was moved to the disk after the values of later steps.",
  },
  {
    name: "step-overtakes-deferred-step",
    file: `${STEPS}/step_tracker.ts`,
    find: "if (place?.isBehindDeferred())",
    put: "if (false)",
    breaks:
      "After a lost response, a replay receives two steps in another order than the first run.",
    killers: ["tests/coordinator/workflows/value_order_test.ts"],
    filter: "waits for room",
  },
  {
    name: "abandoned-upload-keeps-its-hold",
    file: `${STEPS}/values/value_uploads.ts`,
    find: "lastPieceMs < idleSinceMs || !uploader.isActive()",
    put: "lastPieceMs < idleSinceMs",
    breaks: "The upload of a worker that has died keeps all later chunks from being deleted.",
  },
  {
    name: "chunks-between-values-stay-open",
    file: `${STEPS}/values/unused_chunks.ts`,
    find: "    unused.append(next, range.from);\n",
    put: "",
    breaks: "One job that waits keeps the values of all jobs that have ended before the last one.",
  },
  {
    name: "upload-has-no-hold",
    file: `${STEPS}/values/value_uploads.ts`,
    find: "const hold = this.options.holds.acquire();",
    put: "const hold = { from: 0 };",
    breaks: "Retention deletes the first pieces of a value before its step is stored.",
  },
  {
    name: "move-has-no-hold",
    file: `${STEPS}/values/value_moves.ts`,
    find: "const hold = holds.acquire();",
    put: "const hold = { from: 0 };",
    breaks: "Retention deletes a moved value before its reference is committed.",
    filter: "moved-value-changes-its-place.json",
  },
  {
    name: "failed-entry-keeps-its-hold",
    file: `${STEPS}/values/value_tracker.ts`,
    find: "this.options.holds.resolveDoubts(this.options.commitEmptyEntry);",
    put: "",
    breaks: "After an entry with a reference has failed, no later chunk is ever deleted.",
    killers: ["tests/coordinator/workflows/value_holds_test.ts"],
    filter: "could not replicate",
  },
  {
    name: "failed-entry-loses-its-hold",
    file: `${STEPS}/values/value_holds.ts`,
    find: "() => this.inDoubt.push(hold)",
    put: "() => this.release(hold)",
    breaks: "Retention deletes a value whose entry has failed, and is committed after all.",
    killers: ["tests/coordinator/workflows/value_holds_test.ts"],
    filter: "failed entry",
  },
];

export const largeValueMutants: readonly Mutant[] = FAULTS.map((fault) => ({
  killers: ["tests/verify/sim/mix/plans_slow_test.ts"],
  filter: `${fault.name}.json`,
  ...fault,
}));
