/**
 * These mutants break the six promises of `perKey` and `debounce`. Each is killed by the stored
 * plan of the same name, unless it names a test.
 */

import type { Mutant } from "./mutant.ts";

const FOLDER = "lib/coordinator/jobs";
const KEYS = `${FOLDER}/keys/group_keys.ts`;
const DEBOUNCER = `${FOLDER}/dispatch/debouncer.ts`;

const FAULTS: readonly (Omit<Mutant, "killers"> & Partial<Mutant>)[] = [
  {
    name: "new-leader-forgets-slots-of-keys",
    file: `${FOLDER}/keys/key_reader.ts`,
    find: "this.lines.addRead(offset, keyNameOf(message.key), read.kind);",
    put: "this.lines.addRead(offset, this.lines.places.get(offset) ? null : " +
      "keyNameOf(message.key), read.kind);",
    breaks: "After a failover, running jobs do not count towards the concurrency of their keys.",
  },
  {
    name: "cancellation-frees-slot-of-key-at-once",
    file: KEYS,
    find: "  hold(key: KeyState): () => void {",
    put: "  hold(key: KeyState): () => void {\n    return () => {};",
    breaks: "The next job of a key starts while a cancelled one is still running.",
  },
  {
    name: "idle-key-loses-live-rate-counter",
    file: KEYS,
    find: "if (key.startedAtMs > startedByMs) return;",
    put: "if (key.startedAtMs > startedByMs && key.waiting + key.running > 0) return;",
    breaks: "A key that is briefly without jobs gets its whole rate again.",
  },
  {
    name: "new-leader-forgets-starts-of-keys",
    file: KEYS,
    find: "this.unstoredStarts.push(hashOfKey(key.name));",
    put: "",
    breaks: "After a crash, a key starts twice as many jobs as its rate allows.",
    killers: ["tests/coordinator/jobs/rate_handover_slow_test.ts"],
    filter: "across crashes",
  },
  {
    name: "served-key-keeps-its-turn",
    file: KEYS,
    find: "line.turn = this.lastTurn;",
    put: "line.turn = 0;",
    breaks: "A key with a backlog is served again and again, while other keys wait.",
    killers: ["tests/coordinator/jobs/lines_test.ts"],
    filter: "keys take turns",
  },
  {
    name: "key-uses-one-of-its-slots",
    file: KEYS,
    find: "this.concurrency - running - this.unknownRunning",
    put: "Math.min(this.concurrency, 1) - running - this.unknownRunning",
    breaks: "A worker waits beside the jobs of a key that has free slots.",
    killers: ["tests/coordinator/jobs/lines_test.ts"],
    filter: "the concurrency limit spans",
  },
  {
    name: "finished-jobs-stay-in-lines",
    file: `${FOLDER}/keys/partition_lines.ts`,
    find: "    this.removeAll(at, to);",
    put: "",
    breaks: "The lines keep jobs that have ended, so an idle group holds keys.",
  },
  {
    name: "job-supersedes-similar-key",
    file: DEBOUNCER,
    find: "const key = hexOf(record.key);",
    put: "const key = hexOf(record.key.subarray(0, 1));",
    breaks: "A job supersedes the last job of another key, which then never runs.",
  },
  {
    name: "each-job-extends-deadline-of-burst",
    file: DEBOUNCER,
    find: "Math.floor(burst.beganAtMs + setting.longestMs)",
    put: "Math.floor(nowMs + setting.longestMs)",
    breaks: "A key that keeps getting jobs waits beyond the longest wait.",
  },
];

export const keyPromiseMutants: readonly Mutant[] = FAULTS.map((fault) => (
  { killers: ["tests/verify/sim/mix/plans_slow_test.ts"], filter: fault.name, ...fault }
));
