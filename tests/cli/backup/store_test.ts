/** These tests check the key-value store's parts of a backup file, and its steps of a restore. */

import { assert, assertEquals } from "@std/assert";
import { kvApp } from "../../../lib/apps/kv/application.ts";
import {
  encodeRestoreEntry,
  encodeStoreEntry,
  StorePartitionMachine,
} from "../../../lib/apps/kv/partition_machine.ts";
import type { Part } from "../../../lib/cli/backup/backup_file.ts";
import { checkRestorable } from "../../../lib/cli/backup/restore_plan.ts";
import type { ApplyContext } from "../../../lib/consensus/multiraft/state_machine.ts";
import { restoreOutcome, type RestoreStep } from "../../../lib/protocol/backups/store_backups.ts";
import { throwsWith } from "../../support/refusals.ts";
import { backupFile, keyEntry, keysParts } from "./files.ts";

const context = { timeMs: 1_700_000_000_000 } as ApplyContext;
const restoreId = "r";
const BEGIN = { op: "begin", restoreId, revision: 9, isResumed: false } as const;

function run(machine: StorePartitionMachine, step: RestoreStep) {
  return restoreOutcome.decode(machine.apply(encodeRestoreEntry(step), context), "outcome");
}

Deno.test("the check of a backup refuses missing, repeated and invalid keys", () => {
  const [a, b] = [keyEntry("a"), keyEntry("b")];
  const [store, first, second] = keysParts(5, [a], [b]);
  assertEquals(checkRestorable(backupFile(store, first, second)).store?.keys, 2);
  const damaged: Part[][] = [
    [store, first],
    [first, second],
    [store, first, first],
    [store, second, first],
    [store, first, second, store],
    keysParts(5, [keyEntry("")]),
    keysParts(5, [keyEntry("a", 6)]),
    keysParts(5, [{ ...a, value: new Uint8Array(2 ** 20 + 1) }]),
  ];
  for (const parts of damaged) throwsWith("corrupt", () => checkRestorable(backupFile(...parts)));
  const large = [a, b].map((entry) => ({ ...entry, value: new Uint8Array(2 ** 20) }));
  for (const parts of [keysParts(2 ** 53 - 1), keysParts(5, large)]) {
    throwsWith("invalid_argument", () => checkRestorable(backupFile(...parts)));
  }
});

Deno.test("a snapshot keeps an unfinished restore, whose store applies no write", () => {
  const original = new StorePartitionMachine();
  const load = (first: number, key: string) =>
    ({ op: "load", restoreId, first, entries: [keyEntry(key)] }) as const;
  for (const step of [BEGIN, load(0, "a")]) run(original, step);
  const machine = new StorePartitionMachine();
  machine.restore(original.snapshot());
  assertEquals([machine.checksum(), machine.firstRevision], [
    original.checksum(),
    context.timeMs * 1_000,
  ]);
  const deletion = kvApp.encodeCommand({ op: "delete", requestId: "d", key: keyEntry("a").key });
  assertEquals(machine.apply(encodeStoreEntry([deletion]), context), [null]);
  const finish = { op: "finish", restoreId, keys: 2, awaitsUsers: false } as const;
  const steps = [load(2, "c"), finish, load(0, "a"), load(1, "b"), finish, BEGIN, load(2, "c")];
  const refusals = steps.map((step) => run(machine, step).refusal);
  assertEquals(refusals, ["incomplete", "incomplete", null, null, null, null, null]);
  assertEquals([machine.usage.keys, machine.unfinishedRestore], [2, null]);
});

Deno.test("an abandoned restore deletes its keys in several entries", () => {
  const machine = new StorePartitionMachine();
  const entries = Array.from(
    { length: 6_000 },
    (_, at) => keyEntry(`k${at}`, 1, at % 2 ? null : 2e12),
  );
  for (const step of [BEGIN, { op: "load", restoreId, first: 0, entries } as const]) {
    run(machine, step);
  }
  assertEquals(run(machine, { op: "abandon", restoreId }).restore?.loaded, 0);
  assertEquals(run(machine, { op: "abandon", restoreId }).restore, null);
  assertEquals(machine.usage.keys, 0);
});

Deno.test("skip leaves a gap if the revision is ahead of the clock", () => {
  const machine = new StorePartitionMachine();
  const skip = kvApp.encodeCommand({ op: "skip", timeMs: context.timeMs - 60_000 });
  machine.apply(encodeStoreEntry([skip]), context);
  assert(machine.revision >= machine.firstRevision + 1e9);
});
