/** These tests check that the bank deduplicates retried requests by their ids. */

import { assert, assertEquals } from "@std/assert";
import { Bank, codeOf } from "./bank.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { bankApp, type BankResponse, type Command } from "../../../lib/apps/bank/application.ts";
import { BankMachine } from "../../../lib/apps/bank/machine.ts";
import {
  countedRequestId,
  REQUEST_WINDOW,
} from "../../../lib/apps/replicated_app/request_memory.ts";

function deposit(requestId: string, cents = 100, account = "alice"): Command {
  return { op: "deposit", requestId, account, cents };
}

Deno.test("a retried request gets its original response and moves no money", () => {
  const bank = new Bank();
  const first = bank.applyWithId(deposit("r1"));
  bank.applyWithId(deposit("r2", 50));
  const before = bank.machine.snapshot();
  for (let times = 0; times < 3; times += 1) assertEquals(bank.applyWithId(deposit("r1")), first);
  assertEquals(bank.machine.snapshot(), before);
  assertEquals(bank.balance("alice"), 150);
});

Deno.test("a retry of a refused request is refused again, even after a deposit", () => {
  const bank = new Bank();
  bank.applyWithId(deposit("r1", 10));
  const withdraw: Command = { op: "withdraw", requestId: "w", account: "alice", cents: 20 };
  assertEquals(codeOf(bank.applyWithId(withdraw)), "insufficient_funds");
  bank.applyWithId(deposit("r2", 90));
  assertEquals(codeOf(bank.applyWithId(withdraw)), "insufficient_funds");
  assertEquals(bank.balance("alice"), 100);
});

Deno.test("an id that was used for a different command is refused", () => {
  const bank = new Bank();
  bank.applyWithId(deposit("x"));
  bank.applyWithId(deposit("y", 100, "bob"));
  const others: Command[] = [
    deposit("x", 101),
    deposit("x", 100, "bob"),
    { op: "withdraw", requestId: "x", account: "alice", cents: 100 },
    { op: "transfer", requestId: "x", from: "alice", to: "bob", cents: 100 },
  ];
  for (const other of others) assertEquals(codeOf(bank.applyWithId(other)), "invalid_argument");
  assertEquals(bank.balance("alice"), 100);
  assertEquals(bank.balance("bob"), 100);
});

Deno.test("retries are detected after a snapshot is restored, including of the oldest request", () => {
  const bank = new Bank();
  const firsts = Array.from({ length: 20 }, (_, at) => bank.applyWithId(deposit(`r${at}`, at + 1)));
  const copy = bank.restored();
  firsts.forEach((first, at) => assertEquals(copy.applyWithId(deposit(`r${at}`, at + 1)), first));
  assertEquals(copy.machine.snapshot(), bank.machine.snapshot());
});

Deno.test("requests are evicted in log order, also on a restored state machine", () => {
  const bank = new Bank();
  for (let at = 0; at < REQUEST_WINDOW; at += 1) bank.applyWithId(deposit(`r${at}`, 1));
  // A retry does not move its request to the end of the window.
  bank.applyWithId(deposit("r0", 1));
  assertEquals(bank.balance("alice"), REQUEST_WINDOW);
  const copy = bank.restored();
  for (const each of [bank, copy]) {
    // These evict r0 and r1. r1 then counts as new and evicts r2.
    for (const id of ["s0", "s1", "r1"]) each.applyWithId(deposit(id, 1));
    each.applyWithId(deposit("r3", 1));
  }
  assertEquals(bank.balance("alice"), REQUEST_WINDOW + 3, "r1 was forgotten, r3 was not");
  assertEquals(copy.machine.snapshot(), bank.machine.snapshot());
});

Deno.test("an id with a request count is refused once it may have been evicted, and is never executed twice", () => {
  const bank = new Bank();
  const requests = () => {
    const answer = bank.query({ op: "requests" });
    assert(answer.kind === "requests");
    return answer.requests;
  };
  bank.applyWithId(deposit("before", 1));
  const id = countedRequestId(requests(), "abc");
  assertEquals(id, "t1.abc");
  const first = bank.applyWithId(deposit(id, 1));
  for (let at = 0; at < REQUEST_WINDOW - 1; at += 1) bank.applyWithId(deposit(`r${at}`, 1));
  assertEquals(bank.applyWithId(deposit(id, 1)), first);
  const before = bank.balance("alice");
  bank.applyWithId(deposit("pushes-it-out", 1));
  assertEquals(codeOf(bank.applyWithId(deposit(id, 1))), "session_expired");
  assertEquals(bank.balance("alice"), before! + 1);
  assertEquals(requests(), REQUEST_WINDOW + 2);
});

Deno.test("random retries and crashes give the same state as executing each command once", () => {
  for (let seed = 1; seed <= 10; seed += 1) {
    const prng = new Prng(seed);
    const once = new Bank();
    const often = new Bank();
    const sent: { command: Command; answer: BankResponse }[] = [];
    for (let step = 0; step < 200; step += 1) {
      const command = randomCommand(prng, `id-${step}`);
      const answer = once.applyWithId(command);
      often.index = once.index - 1;
      assertEquals(often.applyWithId(command), answer);
      sent.push({ command, answer });
      if (prng.chance(0.4)) {
        const again = prng.pick(sent);
        assertEquals(often.applyWithId(again.command), again.answer);
      }
      if (prng.chance(0.1)) often.machine.restore(often.restored().machine.snapshot());
    }
    assertEquals(often.machine.snapshot(), once.machine.snapshot());
  }
});

function randomCommand(prng: Prng, requestId: string): Command {
  const names = ["a", "b", "c"];
  const cents = prng.between(1, 500);
  if (prng.chance(0.4)) return deposit(requestId, cents, prng.pick(names));
  if (prng.chance(0.4)) return { op: "withdraw", requestId, account: prng.pick(names), cents };
  const [from, to] = prng.shuffled(names);
  return { op: "transfer", requestId, from, to, cents };
}

Deno.test("a remembered request does not depend on the buffer that it arrived in", () => {
  const machine = new BankMachine();
  const context = { index: 1, term: 1, timeMs: 1 };
  const command = bankApp.encodeCommand(deposit("r1"));
  const buffer = command.slice();
  const first = machine.apply(buffer, context);
  buffer.fill(0);
  assertEquals(machine.apply(command, { ...context, index: 2 }), first);
});
