/** These tests check the bank's point-in-time views, snapshots and size limit. */

import { assert, assertEquals } from "@std/assert";
import { Bank, codeOf } from "./bank.ts";
import { concatBytes } from "../../../lib/base/encoding/bytes.ts";
import { limits } from "../../../lib/base/limits.ts";
import { pack } from "../../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { bankApp, type BankResponse, type Command } from "../../../lib/apps/bank/application.ts";
import { Bank as BankState } from "../../../lib/apps/bank/bank.ts";
import { BankMachine } from "../../../lib/apps/bank/machine.ts";
import { streamOf } from "../../../lib/consensus/multiraft/snapshots/state_stream.ts";

Deno.test("a frozen view is not affected by movements made while it is read", () => {
  const bank = new Bank();
  const random = new Prng(4);
  const act = () => {
    const [from, to] = [`a${random.below(3_000)}`, `a${random.below(3_000)}`];
    if (random.chance(0.5)) bank.deposit(to, random.between(1, 1_000));
    else bank.transfer(from, to, random.between(1, 500));
  };
  for (let step = 0; step < 10_000; step += 1) act();
  const before = bank.machine.snapshot();
  const parts: Uint8Array[] = [];
  for (const part of bank.machine.freeze()) {
    parts.push(part);
    for (let step = 0; step < 100; step += 1) act();
  }
  assert(parts.length > 5, "it comes in parts");
  const copy = new BankMachine();
  copy.restoreParts(parts);
  assertEquals(copy.snapshot(), before);
});

Deno.test("a full bank refuses commands that grow it, and money is conserved", () => {
  const limit = 20_000;
  const bank = new Bank(new BankMachine(limit));
  let accounts = 0;
  while (codeOf(bank.deposit(`a${accounts}`, 100)) === "ok") accounts += 1;
  // An account takes about a kilobyte of memory, however short its history is.
  assert(accounts > 10 && accounts <= limit / 1_000, `${accounts} accounts`);
  while (codeOf(bank.deposit("a0", 1)) === "ok");
  assertEquals(codeOf(bank.deposit("a0", 1)), "storage_full");
  assertEquals(codeOf(bank.withdraw("a0", 1)), "storage_full");
  assertEquals(codeOf(bank.transfer("a0", "a1", 1)), "storage_full");
  const { total, deposited, withdrawn } = bank.machine.totals();
  assertEquals(total, deposited - withdrawn);
  const copy = bank.restored(new BankMachine(limit));
  const again = { op: "withdraw", requestId: "another", account: "a1", cents: 1 } as const;
  assertEquals(codeOf(copy.applyWithId(again)), "storage_full");
});

Deno.test("names stay in order while accounts are opened, and are not sorted again", () => {
  const bank = new BankState(limits.stateBytes);
  const random = new Prng(7);
  for (let at = 0; at < 100; at += 1) bank.open(`a${random.below(1_000)}-${at}`);
  const names = bank.names();
  for (const name of ["a", "zz", "a5-x"]) bank.open(name);
  for (let at = 100; at < 200; at += 1) bank.open(`a${random.below(1_000)}-${at}`);
  assertEquals(names, names.toSorted());
  assertEquals([names.length, bank.names() === names], [203, true]);
});

Deno.test("an account with a full history can still move money in a full bank", () => {
  const bank = new Bank(new BankMachine(limits.historyEntries * 37 + 1_100));
  for (let at = 0; at < limits.historyEntries + 5; at += 1) {
    assertEquals(codeOf(bank.deposit("a", 1)), "ok");
  }
  assertEquals(codeOf(bank.deposit("b", 1)), "storage_full");
});

Deno.test("snapshots of versions 1 and 2 are still restored, with the requests they remember", () => {
  const command: Command = { op: "deposit", requestId: "id-1", account: "alice", cents: 100 };
  const answer: BankResponse = { kind: "balance", account: "alice", balanceCents: 100 };
  const request = ["id-1", bankApp.encodeCommand(command), pack(bankApp.responses.encode(answer))];
  const none = new Uint8Array(0);
  const first = pack([1, ["150", "50", [["alice", 100, 0]], none, [1, [request]]]]);
  const second = [["150", "50", 1], [["alice", 100, none]], null, [request], null];
  for (const snapshot of [first, concatBytes([...streamOf(2, second)])]) {
    const bank = new Bank();
    bank.machine.restore(snapshot);
    assertEquals(bank.machine.totals(), { total: 100n, deposited: 150n, withdrawn: 50n });
    assertEquals(bank.applyWithId(command), answer);
    assertEquals(codeOf(bank.applyWithId({ ...command, cents: 1 })), "invalid_argument");
    assertEquals(bank.restored().machine.snapshot(), bank.machine.snapshot());
  }
});
