/** These mutants affect the checks that keep two holders of a lock apart. */

import type { Mutant } from "./mutant.ts";

const HELD = "lib/client/store/held_lock.ts";
const ACQUISITION = "lib/client/store/lock_acquisition.ts";
const killers = ["tests/client/locks_test.ts"];

export const lockMutants: readonly Mutant[] = [
  {
    name: "lock-outlives-its-key",
    file: HELD,
    find: "this.validUntilMs = sentAtMs + ttlMs / 2;",
    put: "this.validUntilMs = sentAtMs + ttlMs * 2;",
    breaks: "A holder that is cut off keeps working after its lock has passed to another.",
    killers,
  },
  {
    name: "lock-expires-at-a-time-step",
    file: "lib/apps/kv/commands/postpone.ts",
    find: "store.postponeExpiries(stepMs);",
    put: "",
    breaks: "A lock passes to a second holder when the log follows a jump of the clock.",
    killers: ["tests/server/store_clock_test.ts"],
  },
  {
    name: "lock-released-for-another",
    file: HELD,
    find: "const conditions = { ifRevision: this.token, timeoutMs };",
    put: "const conditions = { timeoutMs };",
    breaks: "A former holder's release frees the lock of the current holder.",
    killers,
  },
  {
    name: "lock-renewed-for-another",
    file: HELD,
    find: "{ ttlMs, ifRevision: this.token, timeoutMs }",
    put: "{ ttlMs, timeoutMs }",
    breaks:
      "A former holder renews the lock of the current holder, and believes that it is its own.",
    killers,
  },
  {
    name: "lock-granted-late",
    file: ACQUISITION,
    find: "return this.isRecent(grant) ? grant : await this.confirm(grant.token);",
    put: "return { token: result, sentAtMs: clock.monotonicMs() };",
    breaks: "The first response to a repeated request grants a lock that has expired since.",
    killers,
  },
  {
    name: "lock-adopted-by-value",
    file: ACQUISITION,
    find: "isValueUnique && holder?.value === value",
    put: "holder?.value === value",
    breaks: "A program adopts the lock of another that has the same value.",
    killers,
  },
  {
    name: "lock-left-after-cancel",
    file: ACQUISITION,
    find: "if (this.request === null) throw thrown;",
    put: "throw thrown;",
    breaks: "A cancelled wait leaves the lock taken until it expires.",
    killers,
  },
  {
    name: "lock-fence-ignored",
    file: "lib/apps/kv/commands/conditional.ts",
    find: 'return refuse("fenced");',
    put: "",
    breaks: "A former holder's fenced write takes effect.",
    killers,
  },
];
