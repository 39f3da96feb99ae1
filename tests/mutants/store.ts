/** These mutants affect the conditional writes and the grants of a cluster's store. */

import type { Mutant } from "./mutant.ts";

const STORE = "tests/server/store_test.ts";

export const storeMutants: readonly Mutant[] = [
  {
    name: "store-ignores-revision",
    file: "lib/apps/kv/commands/conditional.ts",
    find: "hasRevision(ifRevision, revision) ?",
    put: "true ?",
    breaks: "Two programs take the same lock.",
    killers: [STORE],
    filter: "condition",
  },
  {
    name: "store-ignores-fence-token",
    file: "lib/apps/kv/commands/conditional.ts",
    find: "entries.get(keyOf(fenceKey))?.revision !== fenceRevision",
    put: "entries.get(keyOf(fenceKey)) === undefined",
    breaks: "A former holder's write passes the fence while another program holds the lock.",
    killers: [STORE],
    filter: "condition fails",
  },
  {
    name: "store-deletes-unconditionally",
    file: "lib/apps/kv/commands/conditional.ts",
    find: "conditionRefusal(store, command) ?? deletion",
    put: "deletion",
    breaks: "A release frees another holder's lock.",
    killers: [STORE],
    filter: "condition fails",
  },
  {
    name: "store-renews-unconditionally",
    file: "lib/apps/kv/commands/conditional.ts",
    find: "if (refusal !== null) return refusal;",
    put: "",
    breaks: "A former holder renews another holder's lock.",
    killers: [STORE],
    filter: "condition fails",
  },
  {
    name: "key-grant-covers-prefix",
    file: "lib/protocol/access/access.ts",
    find: "!isPrefix && name === topics",
    put: "name === topics",
    breaks: "A grant for one key allows listing all keys that start with it.",
    killers: [STORE],
    filter: "own grants",
  },
  {
    name: "key-grant-ignores-right",
    file: "lib/protocol/access/access.ts",
    find: '(right === permission || right === "admin") && isKeyGrant({ topics })',
    put: "isKeyGrant({ topics })",
    breaks: "A user who may read a key may also write it.",
    killers: [STORE],
    filter: "own grants",
  },
  {
    name: "store-fence-needs-no-grant",
    file: "lib/server/store_service.ts",
    find: 'access.authorizeKey(principal, "consume", command.fenceKey);',
    put: "",
    breaks: "A user learns the revision of a key that it may not read.",
    killers: [STORE],
    filter: "covers only",
  },
  {
    name: "store-poll-outlives-grant",
    file: "lib/server/store_service.ts",
    find: "during the wait.\n  authorize();",
    put: "during the wait.",
    breaks: "A waiting watcher receives a change after its grant was revoked.",
    killers: [STORE],
    filter: "own grants",
  },
];
