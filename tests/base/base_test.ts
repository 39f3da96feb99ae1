/**
 * These tests check the small utilities in lib/base, such as bytes, names, errors, randomness,
 * logging and the clock.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { assert as invariant, AssertionError } from "../../lib/base/assert.ts";
import {
  allocateTemporary,
  concatBytes,
  copyTemporary,
  displayText,
  equalBytes,
  hexOf,
  textOf,
  utf8,
} from "../../lib/base/encoding/bytes.ts";
import {
  ClientClosedError,
  errorFromWire,
  errorToWire,
  toTrilogError,
  TrilogError,
} from "../../lib/base/errors.ts";
import { isValidName } from "../../lib/base/limits.ts";
import { createLogger, type LogLevel } from "../../lib/base/logging/logger.ts";
import { Prng } from "../../lib/base/prng.ts";
import { sleep, yieldToEventLoop } from "../../lib/base/time/clock.ts";
import { ResponseThrottle } from "../../lib/base/load/response_throttle.ts";
import { systemClock } from "../../lib/base/time/system_clock.ts";
import { TurnBudget } from "../../lib/base/load/turn_budget.ts";
import { randomIdentity } from "../../lib/base/system_random.ts";
import { listed } from "../../lib/base/text/listed.ts";

Deno.test("bytes are joined, compared and shown", () => {
  const joined = concatBytes([utf8("ab"), new Uint8Array(0), utf8("ç")]);
  assertEquals(textOf(joined), "abç");
  assertEquals(hexOf(joined), "6162c3a7");
  assert(equalBytes(joined, utf8("abç")));
  assert(!equalBytes(joined, utf8("abd")) && !equalBytes(joined, utf8("abçd")));
  assertThrows(() => textOf(new Uint8Array([0xff])), TypeError);
  assertEquals(displayText(new Uint8Array([0x61, 0xff])), "a\ufffd");
});

Deno.test("arrays from a shared slab start as zeros and never overlap", () => {
  // Allocate more than one slab holds, including one array that is too large for a slab.
  const all = Array.from(
    { length: 100 },
    (_, at) => allocateTemporary(at === 50 ? 100_000 : 1_000),
  );
  all.forEach((bytes, at) => {
    assert(bytes.every((byte) => byte === 0));
    bytes.fill(at + 1);
  });
  const copies = all.map(copyTemporary);
  all.forEach((bytes) => bytes.fill(0));
  copies.forEach((copy, at) => assert(copy.every((byte) => byte === at + 1)));
  assertEquals(copies.map(({ length }) => length), all.map(({ length }) => length));
});

Deno.test("names are letters, digits, dots, underscores and dashes, and never a path", () => {
  for (const name of ["a", "A-1.b_c", "x".repeat(249), "..."]) assert(isValidName(name), name);
  const wrong = ["", ".", "..", "a/b", "../x", "a b", "ä", "a\n", "\0", "x".repeat(250), 7, null];
  for (const name of wrong) assert(!isValidName(name), String(name));
});

Deno.test("an error keeps its code, retryable bit and leader over the wire", () => {
  const [message, leader] = ["Cannot serve g: not its leader", "127.0.0.1:1"];
  const copy = errorFromWire(errorToWire(new TrilogError("not_leader", message, { leader })));
  assertEquals([copy.code, copy.message], ["not_leader", message]);
  assertEquals([copy.retryable, copy.leader], [true, leader]);
});

Deno.test("a closed client stops the server's own retries, but not those of its callers", () => {
  const own = new ClientClosedError("s1:1");
  const told = new TrilogError("unavailable", "Cannot read", { retryable: false, cause: own });
  const refusal = new TrilogError("unavailable", "Cannot move", { retryable: false });
  const arrived = [own, told, refusal].map((error) => errorFromWire(errorToWire(error)).retryable);
  assertEquals([own.retryable, arrived], [false, [true, true, false]]);
});

Deno.test("a newer peer's unknown code reads as internal", () => {
  assertEquals(errorFromWire(["from_the_future", "?", false, null]).code, "internal");
  assertEquals(toTrilogError(new TypeError("x")).code, "internal");
});

Deno.test("certain failures and unknown outcomes are distinguished", () => {
  assertEquals(new TrilogError("unavailable", "").outcomeUnknown, false);
  assertEquals(new TrilogError("deadline_exceeded", "").outcomeUnknown, true);
});

Deno.test("a broken invariant throws", () => {
  invariant(true, "holds");
  assertThrows(() => invariant(false, "does not"), AssertionError, "does not");
});

Deno.test("equal seeds give equal numbers, forks are independent, and numbers are evenly distributed", () => {
  const [one, other] = [new Prng(42), new Prng(42)];
  for (let at = 0; at < 100; at += 1) assertEquals(one.nextUint32(), other.nextUint32());
  assert(new Prng(1).nextUint32() !== new Prng(2).nextUint32());
  assert(new Prng(2 ** 40).nextUint32() !== new Prng(2 ** 41).nextUint32());
  assert(one.fork().nextUint32() !== one.fork().nextUint32());
  const counts = Array(10).fill(0);
  for (let at = 0; at < 10_000; at += 1) counts[one.below(10)] += 1;
  for (const count of counts) assert(count > 850 && count < 1_150, `${counts}`);
  assertEquals(one.shuffled([1, 2, 3, 4]).sort(), [1, 2, 3, 4]);
  for (let at = 0; at < 100; at += 1) {
    const value = one.between(3, 5);
    assert(value >= 3 && value <= 5);
  }
});

Deno.test("a logger has a severity, a format and its own fields", () => {
  const lines: string[] = [];
  const clock = { ...systemClock, wallMs: () => 0 };
  const logger = (level: LogLevel, format: "text" | "json") =>
    createLogger({ level, format, clock, write: (line) => lines.push(line) });
  const text = logger("info", "text").with({ node: "a1" });
  text.debug("unseen");
  text.info("began", { term: 2, note: "two words" });
  logger("warn", "json").error("failed", { file: "x", left: undefined });
  assertEquals(lines, [
    '1970-01-01T00:00:00.000Z info  began node=a1 term=2 note="two words"',
    '{"time":"1970-01-01T00:00:00.000Z","level":"error","message":"failed","file":"x"}',
  ]);
  assert(!text.enabled("debug") && text.enabled("error"));
});

Deno.test("identities are sixteen hexadecimal digits and differ", () => {
  const [one, other] = [randomIdentity(), randomIdentity()];
  assert(/^[0-9a-f]{16}$/.test(one) && one !== other);
});

Deno.test("the system clock runs and cancels timers, and schedules event-loop turns", async () => {
  const clock = systemClock;
  const before = clock.monotonicMs();
  let cancelled = false;
  clock.after(1, () => cancelled = true).cancel();
  let early = false;
  const month = clock.after(30 * 24 * 3_600_000, () => early = true);
  await new Promise<void>((resolve) => clock.after(5, resolve));
  assert(clock.monotonicMs() - before >= 4);
  month.cancel();
  assert(!cancelled && !early);
  await new Promise<void>((resolve) => clock.nextTurn(resolve));
  assert(clock.wallMs() > 1e12);
});

/**
 * Counts the slices of work that three tasks, which call `pause` after each slice, run before
 * network input is read.
 */
async function piecesBeforeInput(pause: () => Promise<void>): Promise<number> {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const client = await Deno.connect({ port: listener.addr.port });
  const server = await listener.accept();
  let arrived = false;
  const reading = server.read(new Uint8Array(1)).then(() => arrived = true);
  await sleep(systemClock, 20);
  await client.write(new Uint8Array(1));
  let pieces = 0;
  const work = async () => {
    for (; !arrived; pieces += 1) {
      const endMs = systemClock.monotonicMs() + 2;
      while (systemClock.monotonicMs() < endMs);
      await pause();
    }
  };
  await Promise.all([work(), work(), work()]);
  await reading;
  for (const open of [client, server, listener]) open.close();
  return pieces;
}

/** A busy machine can delay the input itself, so the best of five measurements counts. */
async function fewestPiecesBeforeInput(pause: () => Promise<void>): Promise<number> {
  let fewest = Infinity;
  for (let round = 0; round < 5; round += 1) {
    fewest = Math.min(fewest, await piecesBeforeInput(pause));
  }
  return fewest;
}

Deno.test("network input is read between the slices of a long task", async () => {
  const pieces = await fewestPiecesBeforeInput(() => yieldToEventLoop(systemClock));
  assert(pieces < 40, `${pieces} pieces`);
});

Deno.test("network input is read while many callers wait for the turn budget", async () => {
  const budget = new TurnBudget(systemClock, 10_000);
  const pieces = await fewestPiecesBeforeInput(async () => {
    budget.charge(10_001);
    await budget.waitForCapacity();
  });
  assert(pieces < 40, `${pieces} pieces`);
});

Deno.test("network input is read every ten milliseconds while many responses are built", async () => {
  let nowMs = 0;
  const pauses: boolean[] = [];
  const nextTurn = (run: () => void, withInput = false) => {
    pauses.push(withInput);
    queueMicrotask(run);
  };
  const costly = new ResponseThrottle({ monotonicMs: () => nowMs, nextTurn });
  const answers = Array.from({ length: 6 }, () => costly.acquire().then(() => nowMs += 5));
  await Promise.all(answers);
  assertEquals(pauses, [false, true, false, false, true, false, false, true, false]);
});

Deno.test("the turn budget goes to waiting callers first and is not exceeded", async () => {
  const budget = new TurnBudget(systemClock, 10_000);
  const taken: { readonly name: number; readonly turn: number }[] = [];
  let turn = 0;
  const count = () => {
    turn += 1;
    if (taken.length < 6) systemClock.nextTurn(count);
  };
  const ask = async (name: number) => {
    if (budget.isExhausted) await budget.waitForCapacity();
    budget.charge(6_000);
    taken.push({ name, turn });
  };
  count();
  const first = [1, 2, 3, 4, 5].map(ask);
  await new Promise<void>((resolve) => systemClock.nextTurn(resolve));
  await Promise.all([...first, ask(6)]);
  assertEquals(taken.map(({ name }) => name), [1, 2, 3, 4, 5, 6]);
  const turns = Map.groupBy(taken, ({ turn }) => turn);
  assertEquals([...turns.values()].map(({ length }) => length), [2, 2, 2]);
});

Deno.test("names are listed as in a sentence", () => {
  const lists = [[], ["a"], ["a", "b"], ["a", "b", "c"]];
  assertEquals(lists.map((names) => listed(names)), ["", "a", "a and b", "a, b and c"]);
});
