/**
 * These tests run the search on valid histories and on corrupted ones, and compare it with a
 * brute-force checker.
 */

import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import type { HistoryEvent } from "../../../lib/apps/history/history_event.ts";
import { type Operation, operationsOf } from "../../../lib/verify/check/history.ts";
import {
  checkHistory,
  type CheckReport,
  type Violation,
} from "../../../lib/verify/check/linearizability.ts";
import {
  MODEL_NAMES,
  type ModelName,
  modelNamed,
} from "../../../lib/verify/check/models/models.ts";
import { type Bar, historyOf, read, write } from "./bars.ts";
import { hasAnOrder } from "./every_order.ts";
import { simulatedHistory } from "./simulated.ts";

const SIZES = [
  { clients: 3, operations: 40, keys: 1, unknown: 0 },
  { clients: 5, operations: 100, keys: 2, unknown: 0.05 },
  { clients: 8, operations: 300, keys: 5, unknown: 0.02 },
] as const;

for (const model of MODEL_NAMES) {
  Deno.test(`${model}: the histories of simulated clients are always linearizable`, () => {
    for (const [size, options] of SIZES.entries()) {
      for (let seed = 1; seed <= 20; seed += 1) {
        const operations = operationsOf(simulatedHistory(model, new Prng(seed), options));
        const report = checkHistory(operations, model, { maxSteps: 5_000_000 });
        assertEquals(report.verdict, "linearizable", `seed ${seed}, size ${size}`);
        assertOrdersAreRight(report);
      }
    }
  });

  Deno.test(`${model}: one impossible response among many makes a history not linearizable`, () => {
    for (let seed = 1; seed <= 20; seed += 1) {
      const random = new Prng(seed);
      const events = withImpossibleAnswer(simulatedHistory(model, random, SIZES[1]), random);
      const report = checkHistory(operationsOf(events), model, { maxSteps: 5_000_000 });
      assertEquals(report.verdict, "not_linearizable", `seed ${seed}`);
    }
  });

  Deno.test(`${model}: the search agrees with trying every order`, () => {
    const verdicts = { linearizable: 0, not_linearizable: 0, unknown: 0 };
    for (let seed = 1; seed <= 400; seed += 1) {
      const random = new Prng(seed);
      const options = { clients: 4, operations: 8, keys: 1, unknown: 0.15 };
      const events = simulatedHistory(model, random, options);
      const operations = operationsOf(withSwappedAnswers(events, random));
      const expected = hasAnOrder(operations, model) ? "linearizable" : "not_linearizable";
      const report = checkHistory(operations, model);
      assertEquals(report.verdict, expected, `seed ${seed}`);
      assertOrdersAreRight(report);
      if (report.violation !== null) assertWindowHolds(operations, report.violation, model);
      verdicts[report.verdict] += 1;
    }
    const { linearizable, not_linearizable } = verdicts;
    assert(linearizable > 40 && not_linearizable > 40, `both are met: ${JSON.stringify(verdicts)}`);
  });
}

/**
 * Asserts that each order respects real time, so that no operation follows one that was invoked
 * after it returned.
 */
function assertOrdersAreRight({ parts }: CheckReport): void {
  for (const { order, operations, verdict } of parts) {
    assertEquals(new Set(order).size, order.length);
    let latestCall = -1;
    for (const { calledAt, returnedAt } of order) {
      assert((returnedAt ?? Infinity) > latestCall, "the order keeps to real time");
      latestCall = Math.max(latestCall, calledAt);
    }
    const missing = operations.filter((operation) =>
      operation.outcome === "ok" && !order.includes(operation)
    );
    if (verdict === "linearizable") assertEquals(missing, []);
  }
}

/**
 * Asserts that there is still no order if the changes that overlap or follow the window may take
 * effect at any time or never, and the reads among those operations are omitted.
 */
function assertWindowHolds(
  operations: readonly Operation[],
  { window, isSmallest }: Violation,
  modelName: ModelName,
): void {
  assertEquals(isSmallest, true);
  const model = modelNamed(modelName);
  const begin = Math.min(...window.map(({ calledAt }) => calledAt));
  const relaxed = operations.flatMap((operation) => {
    const isBefore = operation.returnedAt !== null && operation.returnedAt < begin;
    if (isBefore || window.includes(operation)) return [operation];
    const observes = model.actionOf(operation)?.readOnly ?? true;
    return observes ? [] : [{ ...operation, returnedAt: null }];
  });
  assertEquals(hasAnOrder(relaxed, modelName), false);
}

/** For each operation, a response that no simulated history can produce. */
const IMPOSSIBLE: Readonly<Record<string, HistoryEvent["value"]>> = {
  read: "never written",
  get: "never written",
  end: 1_000_000,
  balance: 1_000_000,
  accounts: { nobody: 1 },
};

function withImpossibleAnswer(events: readonly HistoryEvent[], random: Prng): HistoryEvent[] {
  const answers = events.filter(({ type, f }) => type === "ok" && f in IMPOSSIBLE);
  const chosen = random.pick(answers);
  return events.map((event) => event === chosen ? { ...event, value: IMPOSSIBLE[event.f] } : event);
}

/**
 * Swaps responses between equal requests, which often, but not always, makes the history invalid.
 */
function withSwappedAnswers(events: readonly HistoryEvent[], random: Prng): HistoryEvent[] {
  const swapped = [...events];
  const answers = [...events.keys()].filter((at) => events[at].type === "ok");
  for (let count = 0; count < 4 && answers.length > 0; count += 1) {
    const one = random.pick(answers);
    const other = random.pick(answers.filter((at) => events[at].f === events[one].f));
    const [first, second] = [swapped[one], swapped[other]];
    swapped[one] = { ...first, value: second.value };
    swapped[other] = { ...second, value: first.value };
  }
  return swapped;
}

/**
 * Returns an intractable history. Its appends have too many orders for any budget, and no order
 * explains the last response.
 */
function intractableHistory(key: string, from: number): Bar[] {
  const appends = Array.from({ length: 40 }, (_, n): Bar => ({
    process: `${key} ${n}`,
    f: "append",
    key,
    input: `${n},`,
    at: [from + n / 100],
  }));
  const wrong: Bar = { process: key, f: "get", key, output: "x", at: [from + 0.5, from + 0.6] };
  return [...appends, wrong];
}

Deno.test("a check that exceeds its step limit returns unknown", () => {
  const report = checkHistory(historyOf(intractableHistory("a", 1)), "kv", { maxSteps: 10_000 });
  assertEquals([report.verdict, report.exhausted], ["unknown", "steps"]);
  assertEquals(report.violation, null);
});

Deno.test("a check that exceeds its memory limit returns unknown", () => {
  const memoryBytes = 1024 * 1024;
  const report = checkHistory(historyOf(intractableHistory("a", 1)), "kv", { memoryBytes });
  assertEquals([report.verdict, report.exhausted], ["unknown", "memory"]);
  assert(report.peakMemoryBytes <= memoryBytes);
});

Deno.test("a check that exceeds its time limit returns unknown", () => {
  let asked = 0;
  const isOutOfTime = () => (asked += 1) > 10;
  const report = checkHistory(historyOf(intractableHistory("a", 1)), "kv", { isOutOfTime });
  assertEquals([report.verdict, report.exhausted], ["unknown", "time"]);
});

Deno.test("an intractable object does not hide a violation in an earlier or later object", () => {
  const wrong: Bar = { process: "w", f: "get", key: "w", output: "x", at: [50, 51] };
  for (
    const bars of [[...intractableHistory("a", 1), wrong], [wrong, ...intractableHistory("a", 60)]]
  ) {
    const report = checkHistory(historyOf(bars), "kv", { maxSteps: 100_000 });
    assertEquals(report.verdict, "not_linearizable");
    assertEquals(report.violation?.part.name, "w");
  }
});

Deno.test("an intractable object that exhausted the memory releases it for the other objects", () => {
  const puts = Array.from({ length: 8_000 }, (_, n): Bar => {
    return { f: "put", key: "w", input: String(n), at: [n + 100, n + 100.5] };
  });
  const memoryBytes = 4 * 1024 * 1024;
  const report = checkHistory(historyOf([...intractableHistory("a", 1), ...puts]), "kv", {
    memoryBytes,
  });
  assertEquals(report.parts.map(({ verdict }) => verdict), ["unknown", "linearizable"]);
  assertEquals([report.verdict, report.exhausted], ["unknown", "memory"]);
});

Deno.test("the same history gives the same report", () => {
  const events = simulatedHistory("bank", new Prng(7), SIZES[1]);
  const operations = operationsOf(withImpossibleAnswer(events, new Prng(8)));
  assertEquals(checkHistory(operations, "bank"), checkHistory(operations, "bank"));
});

Deno.test("many equal operations of unknown outcome do not multiply the work", () => {
  const bars = Array.from({ length: 60 }, (_, n) => write(n % 2, [n + 1]));
  bars.push(read(7, [100, 101]));
  const report = checkHistory(historyOf(bars), "register", { maxSteps: 100_000 });
  assertEquals(report.verdict, "not_linearizable");
});

Deno.test("read-only operations do not multiply the work", () => {
  const bars = Array.from({ length: 40 }, (_, n) => read(null, [n + 1, n + 100]));
  bars.push(read(7, [200, 201]));
  const { verdict, configurations } = checkHistory(historyOf(bars), "register");
  assertEquals([verdict, configurations], ["not_linearizable", 40]);
});

Deno.test("operations of unknown outcome that change nothing do not multiply the work", () => {
  const names = ["a", "b", "c", "d", "e", "f"];
  const bars = names.map((key, n): Bar => ({ f: "deposit", key, input: 1, at: [n, n + 0.5] }));
  for (const from of names) {
    for (const to of names) {
      bars.push({ f: "transfer", input: { from, to, amount: 0 }, at: [bars.length + 10] });
    }
  }
  bars.push({ f: "balance", key: "a", output: 7, at: [200, 201] });
  const report = checkHistory(historyOf(bars), "bank", { maxSteps: 10_000 });
  assertEquals(report.verdict, "not_linearizable");
});

Deno.test("appends of unknown outcome, seen or not, do not multiply the work", () => {
  const options = { clients: 10, operations: 5_000, keys: 1, unknown: 0.03 };
  const events = simulatedHistory("queue", new Prng(5), options);
  const right = checkHistory(operationsOf(events), "queue", { maxSteps: 50_000 });
  assertEquals(right.verdict, "linearizable");
  const reads = events.filter(({ type, f, value }) =>
    type === "ok" && f === "read" && value !== null
  );
  const lost = reads[reads.length >> 1];
  const changed = events.map((event) => event === lost ? { ...event, value: null } : event);
  const wrong = checkHistory(operationsOf(changed), "queue", { maxSteps: 50_000 });
  assertEquals(wrong.verdict, "not_linearizable");
  assert(wrong.violation!.window.length <= 3, "and the window is small");
});

Deno.test("a history of 20,000 operations of one object is read in one pass", () => {
  const options = { clients: 10, operations: 20_000, keys: 1, unknown: 0 };
  const operations = operationsOf(simulatedHistory("queue", new Prng(3), options));
  const report = checkHistory(operations, "queue", { maxSteps: 200_000 });
  assertEquals(report.verdict, "linearizable");
});
