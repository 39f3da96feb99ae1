/**
 * These tests compare the checker's verdicts with those of porcupine on porcupine's test data,
 * which Jepsen recorded against etcd. They are skipped if the data is missing.
 */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { readHistory } from "../../../lib/verify/check/history.ts";
import { checkHistory } from "../../../lib/verify/check/linearizability.ts";
import type { ModelName } from "../../../lib/verify/check/models/models.ts";
import { skipWithoutData } from "../../../tools/harness/skipping.ts";

const DATA = join(import.meta.dirname!, "../../../../shared/data/porcupine");
const ignore = skipWithoutData(DATA);

const LINEARIZABLE = new Set([2, 5, 7, 18, 25, 31, 38, 45, 48, 49]);

/**
 * A budget that is far above the needs of any of these histories, and far below the default limits.
 */
const BUDGET = { maxSteps: 1_000_000, memoryBytes: 64 * 1024 * 1024 };

function verdictOf(file: string, model: ModelName): string {
  const { operations } = readHistory(Deno.readTextFileSync(join(DATA, file)));
  const report = checkHistory(operations, model, BUDGET);
  if (report.violation !== null) assertEquals(report.violation.isSmallest, true, file);
  return report.verdict;
}

Deno.test("all 51 registers of etcd get the right verdict", { ignore }, () => {
  for (let number = 0; number <= 50; number += 1) {
    const file = `etcd_${String(number).padStart(3, "0")}.log`;
    const expected = LINEARIZABLE.has(number) ? "linearizable" : "not_linearizable";
    assertEquals(verdictOf(file, "register"), expected, file);
  }
});

Deno.test("all four key-value histories get the right verdict", { ignore }, () => {
  assertEquals(verdictOf("kv_c01-ok.txt", "kv"), "linearizable");
  assertEquals(verdictOf("kv_c01-bad.txt", "kv"), "not_linearizable");
  assertEquals(verdictOf("kv_c10-ok.txt", "kv"), "linearizable");
  assertEquals(verdictOf("kv_c10-bad.txt", "kv"), "not_linearizable");
  assert(Deno.memoryUsage().heapTotal < 2 ** 30, "none of it needs a gibibyte");
});
