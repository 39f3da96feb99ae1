/** These tests check the bank's state machine and its snapshots. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { throwsWith } from "../../support/refusals.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import { pack } from "../../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { bankApp, type BankResponse } from "../../../lib/apps/bank/application.ts";
import { BankMachine } from "../../../lib/apps/bank/machine.ts";
import { accountsAre, balanceIs, Bank, transferred } from "./bank.ts";

const MAX_CENTS = limits.balanceCents;

function refused(code: string, account: string | null = null, balanceCents: number | null = null) {
  return { kind: "refused", code, account, balanceCents } as BankResponse;
}

function historyOf(bank: Bank, account: string) {
  const answer = bank.query({ op: "history", account });
  assert(answer.kind === "history" && answer.account === account);
  return answer.entries;
}

Deno.test("a deposit opens the account, and withdrawals and transfers move existing money", () => {
  const bank = new Bank();
  assertEquals(bank.deposit("alice", 10_000), balanceIs("alice", 10_000));
  bank.deposit("bob", 1);
  assertEquals(bank.withdraw("alice", 2_500), balanceIs("alice", 7_500));
  assertEquals(bank.transfer("alice", "bob", 7_500), transferred(0, 7_501));
  assertEquals(bank.machine.totals(), { total: 7_501n, deposited: 10_001n, withdrawn: 2_500n });
});

Deno.test("a refusal names the account that caused it and changes only the request memory", () => {
  const bank = new Bank();
  bank.deposit("alice", 100);
  bank.deposit("full", MAX_CENTS);
  const before = bank.query({ op: "accounts", after: "" });
  assertEquals(bank.withdraw("alice", 101), refused("insufficient_funds", "alice", 100));
  assertEquals(bank.withdraw("nobody", 1), refused("no_such_account", "nobody"));
  assertEquals(bank.transfer("nobody", "alice", 1), refused("no_such_account", "nobody"));
  assertEquals(bank.transfer("alice", "nobody", 1), refused("no_such_account", "nobody"));
  assertEquals(bank.transfer("alice", "full", 101), refused("insufficient_funds", "alice", 100));
  assertEquals(bank.transfer("alice", "full", 1), refused("balance_limit", "full", MAX_CENTS));
  assertEquals(bank.deposit("full", 1), refused("balance_limit", "full", MAX_CENTS));
  assertEquals(bank.transfer("alice", "alice", 1), refused("same_account", "alice"));
  assertEquals(bank.query({ op: "accounts", after: "" }), before);
  for (const op of ["balance", "history"] as const) {
    assertEquals(bank.query({ op, account: "nobody" }), refused("no_such_account", "nobody"));
  }
});

Deno.test("balances reach the limit exactly, and sums beyond 2^53 stay exact", () => {
  const bank = new Bank();
  bank.deposit("a", MAX_CENTS - 1);
  assertEquals(bank.deposit("a", 2), refused("balance_limit", "a", MAX_CENTS - 1));
  assertEquals(bank.deposit("a", 1), balanceIs("a", MAX_CENTS));
  bank.deposit("b", MAX_CENTS);
  bank.deposit("c", 1);
  assertEquals(bank.machine.totals().total, 2n * BigInt(MAX_CENTS) + 1n);
  assertEquals(bank.restored().machine.totals(), bank.machine.totals());
});

Deno.test("the state machine validates names and amounts, and does not remember invalid requests", () => {
  const bank = new Bank();
  bank.deposit("alice", 100);
  const before = bank.machine.snapshot();
  for (const account of ["", ".", "..", "a b", "a/b", "a\u0007", "é", "a".repeat(250)]) {
    assertEquals(bank.deposit(account, 1), refused("invalid_account"));
    assertEquals(bank.withdraw(account, 1), refused("invalid_account"));
    assertEquals(bank.transfer("alice", account, 1), refused("invalid_account"));
    assertEquals(bank.transfer(account, "alice", 1), refused("invalid_account"));
    assertEquals(bank.query({ op: "balance", account }), refused("invalid_account"));
    assertEquals(bank.query({ op: "history", account }), refused("invalid_account"));
  }
  for (const cents of [0, -1, 1.5, NaN, Infinity, -Infinity, MAX_CENTS + 1, 2 ** 60]) {
    assertEquals(bank.deposit("alice", cents), refused("invalid_amount"));
    assertEquals(bank.withdraw("alice", cents), refused("invalid_amount"));
    assertEquals(bank.transfer("alice", "bob", cents), refused("invalid_amount"));
  }
  assertEquals(bank.machine.snapshot(), before);
});

Deno.test("names of Object properties are ordinary account names", () => {
  const bank = new Bank();
  for (const name of ["__proto__", "constructor", "toString", "hasOwnProperty"]) {
    assertEquals(bank.withdraw(name, 1), refused("no_such_account", name));
    bank.deposit(name, 5);
    assertEquals(bank.balance(name), 5);
  }
});

Deno.test("invalid command bytes are refused without throwing and change nothing", () => {
  const bank = new Bank();
  bank.deposit("alice", 100);
  const before = bank.machine.snapshot();
  const prng = new Prng(11);
  const noise = () => Uint8Array.from({ length: prng.below(40) }, () => prng.below(256));
  const good = pack([3, "r", "a", "b", 3]);
  assertEquals(bankApp.decodeCommand(good)?.op, "transfer");
  const bad = [
    new Uint8Array(0),
    pack(null),
    pack("deposit"),
    pack([]),
    pack([1]),
    pack([1, "r", "alice"]),
    pack([1, "r", "alice", 1, 1]),
    pack([1, "r", "alice", "1"]),
    pack([1, 7, "alice", 1]),
    pack([1, "", "alice", 1]),
    pack([1, "bad id", "alice", 1]),
    pack([1, "r", null, 1]),
    pack([3, "r", "alice", 1]),
    pack([9, "r", "alice", 1]),
    pack({ op: "deposit" }),
    ...Array.from({ length: good.length }, (_, length) => good.subarray(0, length)),
    ...Array.from({ length: 500 }, noise),
  ];
  for (const bytes of bad) {
    assertEquals(bankApp.decodeResponse(bank.applyBytes(bytes)), refused("malformed"));
    assertEquals(bankApp.decodeResponse(bank.machine.query(bytes)), refused("malformed"));
  }
  assertEquals(bank.machine.snapshot(), before);
});

Deno.test("history shows each movement with index, time, balance and the other side", () => {
  const bank = new Bank();
  bank.deposit("alice", 300);
  bank.deposit("bob", 50);
  bank.transfer("alice", "bob", 100);
  bank.withdraw("bob", 20);
  bank.withdraw("bob", 9_999);
  const rows = (account: string) =>
    historyOf(bank, account).map(({ index, timeMs, movement, cents, balanceCents, other }) => {
      return [index, timeMs - 1_700_000_000_000, movement, cents, balanceCents, other];
    });
  assertEquals(rows("bob"), [
    [2, 2, "deposit", 50, 50, null],
    [3, 3, "transfer_in", 100, 150, "alice"],
    [4, 4, "withdraw", 20, 130, null],
  ]);
  assertEquals(rows("alice"), [
    [1, 1, "deposit", 300, 300, null],
    [3, 3, "transfer_out", 100, 200, "bob"],
  ]);
});

Deno.test("the last 1,000 movements of an account are kept", () => {
  const bank = new Bank();
  for (let done = 0; done < limits.historyEntries + 5; done += 1) bank.deposit("alice", 1);
  const history = historyOf(bank, "alice");
  assertEquals(history.length, 1_000);
  assertEquals([history[0].balanceCents, history.at(-1)!.balanceCents], [6, 1_005]);
  const copy = bankApp.decodeResponse(bank.restored().machine.query(pack([3, "alice"])));
  assertEquals(copy, { kind: "history", account: "alice", entries: history });
});

Deno.test("accounts are listed by name, in pages without gaps or duplicates", () => {
  const bank = new Bank();
  const long = "x".repeat(240);
  const names = Array.from({ length: 6_000 }, (_, at) => `${long}${String(at).padStart(5, "0")}`);
  for (const name of new Prng(5).shuffled(names)) bank.deposit(name, 1);
  const seen: string[] = [];
  let pages = 0;
  for (let more = true; more; pages += 1) {
    const page = bank.query({ op: "accounts", after: seen.at(-1) ?? "" });
    assert(page.kind === "accounts" && page.items.length > 0);
    for (const [name] of page.items) seen.push(name);
    more = page.more;
  }
  assertEquals(seen, names);
  assertEquals(pages, 2);
  assertEquals(bank.query({ op: "accounts", after: "y" }), accountsAre());
});

/**
 * Runs one random command. Most have small amounts and few accounts, and some are invalid or at the
 * limit.
 */
function randomStep(bank: Bank, prng: Prng): BankResponse {
  const names = ["a", "b", "c", "d", "e", "no name"];
  const cents = prng.pick([
    1,
    5,
    99,
    1_000,
    prng.below(5_000),
    MAX_CENTS,
    MAX_CENTS - 1,
    0,
    -3,
    0.5,
  ]);
  switch (prng.below(3)) {
    case 0:
      return bank.deposit(prng.pick(names), cents);
    case 1:
      return bank.withdraw(prng.pick(names), cents);
    default:
      return bank.transfer(prng.pick(names), prng.pick(names), cents);
  }
}

Deno.test("random commands conserve money, keep every balance in range and agree with a ledger", () => {
  const kinds = new Set<string>();
  for (let seed = 1; seed <= 20; seed += 1) {
    const bank = new Bank();
    const prng = new Prng(seed);
    for (let step = 0; step < 400; step += 1) {
      const answer = randomStep(bank, prng);
      kinds.add(answer.kind === "refused" ? answer.code : answer.kind);
      const { total, deposited, withdrawn } = bank.machine.totals();
      assertEquals(total, deposited - withdrawn);
    }
    const page = bank.query({ op: "accounts", after: "" });
    assert(page.kind === "accounts");
    for (const [name, cents] of page.items) {
      assert(Number.isSafeInteger(cents) && cents >= 0 && cents <= MAX_CENTS);
      const history = historyOf(bank, name);
      assertEquals(history.reduce((sum, entry) => sum + signed(entry), 0), cents);
      assertEquals(history.at(-1)!.balanceCents, cents);
    }
  }
  assertEquals([...kinds].sort(), [
    "balance",
    "balance_limit",
    "insufficient_funds",
    "invalid_account",
    "invalid_amount",
    "no_such_account",
    "same_account",
    "transferred",
  ]);
});

function signed({ movement, cents }: { movement: string; cents: number }): number {
  return movement === "deposit" || movement === "transfer_in" ? cents : -cents;
}

Deno.test("at every step, a restored copy has the same bytes and behaves like the original", () => {
  const prng = new Prng(77);
  const bank = new Bank();
  const shadow = new Bank();
  for (let step = 0; step < 300; step += 1) {
    const script = prng.fork();
    const answer = randomStep(bank, script);
    const snapshot = bank.machine.snapshot();
    const copy = bank.restored().machine;
    assertEquals(copy.snapshot(), snapshot);
    assertEquals(copy.checksum(), bank.machine.checksum());
    assertEquals(bank.machine.snapshot(), snapshot, "taking a snapshot changes nothing");
    // The copy is restored from the original's latest snapshot at every step.
    if (answer.kind === "refused") continue;
    shadow.machine.restore(snapshot);
    shadow.index = bank.index;
    const next = { op: "deposit", requestId: `next-${step}`, account: "z", cents: 1 } as const;
    assertEquals(shadow.applyWithId(next), bank.applyWithId(next));
    assertEquals(shadow.machine.snapshot(), bank.machine.snapshot());
  }
});

Deno.test("restoring a snapshot replaces the whole state", () => {
  const bank = new Bank();
  bank.deposit("alice", 1);
  const other = new Bank();
  other.applyWithId({ op: "deposit", requestId: "auto-1", account: "mallory", cents: 999 });
  other.machine.restore(bank.machine.snapshot());
  assertEquals(other.balance("mallory"), null);
  assertEquals(other.machine.snapshot(), bank.machine.snapshot());
  other.machine.restore(new BankMachine().snapshot());
  assertEquals(other.machine.totals(), { total: 0n, deposited: 0n, withdrawn: 0n });
  assertEquals(other.query({ op: "accounts", after: "" }), accountsAre());
});

Deno.test("snapshots that are newer, truncated or unbalanced are refused", () => {
  const bank = new Bank();
  bank.deposit("alice", 100);
  const before = bank.machine.snapshot();
  throwsWith("unsupported_version", () => bank.machine.restore(pack([2, "who knows"])));
  assertThrows(() => bank.machine.restore(new Uint8Array(0)), TrilogError);
  assertThrows(() => bank.machine.restore(before.subarray(0, before.length - 1)), TrilogError);
  const forged = pack([1, ["100", "0", [["alice", 101, 0]], new Uint8Array(0), [0, []]]]);
  throwsWith("malformed", () => bank.machine.restore(forged));
  assertEquals(bank.machine.snapshot(), before);
});
