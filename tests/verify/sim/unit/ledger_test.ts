/** These tests check that the ledger of the system `transactions` detects each violation. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import {
  Ledger,
  type Outcome,
  type Progress,
} from "../../../../lib/verify/sim/transactions/ledger.ts";

/** Records a transaction of two messages, and returns their keys. */
function record(ledger: Ledger, outcome: Outcome, progress: Progress | null = null): string[] {
  const transaction = ledger.begin("p", progress);
  transaction.outcome = outcome;
  return [transaction.newKey(), transaction.newKey()];
}

function range(from: number, offset: number): Progress {
  return { offsetKey: "group/0", from, offset };
}

Deno.test("a transaction with an unknown outcome may be completely visible or completely absent", () => {
  const ledger = new Ledger();
  record(ledger, "unknown", range(0, 1));
  record(ledger, "aborted", range(0, 3));
  const output = [record(ledger, "unknown", range(0, 2)), record(ledger, "committed", range(2, 3))];
  for (const offset of [2, 2, 3]) ledger.recordOffset("group/0", offset);
  ledger.audit(output.flat());
  assertEquals(ledger.failure, null);
});

const FAILURES: Readonly<Record<string, (ledger: Ledger) => void>> = {
  "was read, although its transaction is aborted": (ledger) =>
    ledger.audit(record(ledger, "aborted")),
  "was read, although its transaction is open": (ledger) =>
    ledger.recordRead(record(ledger, "open")[0]),
  "1 of its 2 messages": (ledger) => ledger.audit(record(ledger, "unknown").slice(1)),
  "0 of its 2 messages": (ledger) => ledger.audit(record(ledger, "committed").slice(2)),
  "is stored twice": (ledger) => ledger.audit(Array(2).fill(record(ledger, "committed")).flat()),
  "was visible to a reader, but is reported as aborted"(ledger) {
    const transaction = ledger.begin("p");
    transaction.outcome = "unknown";
    ledger.recordRead(transaction.newKey());
    ledger.recordAborted(transaction);
  },
  "which no transaction committed"(ledger) {
    record(ledger, "aborted", range(0, 1));
    ledger.recordOffset("group/0", 1);
  },
  "fell from 2 to 1"(ledger) {
    for (const from of [0, 1]) record(ledger, "committed", range(from, from + 1));
    for (const offset of [2, 1]) ledger.recordOffset("group/0", offset);
  },
  "processed up to 2, and then from 1 on"(ledger) {
    ledger.audit([range(0, 2), range(1, 3)].flatMap((one) => record(ledger, "committed", one)));
  },
  "but transactions committed 2": (ledger) =>
    ledger.audit(record(ledger, "committed", range(0, 2))),
};

for (const [text, provoke] of Object.entries(FAILURES)) {
  Deno.test(`the ledger reports: ${text}`, () => {
    const ledger = new Ledger();
    provoke(ledger);
    assertStringIncludes(String(ledger.failure), text);
  });
}
