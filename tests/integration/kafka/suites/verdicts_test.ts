/**
 * These tests check that a reason in `reasons.ts` excuses one failure of one case, and nothing else.
 */

import { assertEquals, assertNotEquals } from "@std/assert";
import { goVerdictOf } from "./go.ts";
import { partsIn, verdictOfPart } from "./librdkafka_parts.ts";
import { reasonFor } from "./reasons.ts";

Deno.test("a failure of a Go test that has subtests never has the name of the whole test", () => {
  const nameOf = (...lines: string[]) => goVerdictOf("TestA", false, lines.join("\n")).test;
  const begun = ["=== RUN   TestA", "=== RUN   TestA/one", "=== RUN   TestA/two"];
  const failed = "--- FAIL: TestA (1s)";
  assertEquals(nameOf(...begun, failed, "    --- FAIL: TestA/two (1s)"), "TestA/two");
  assertEquals(nameOf(...begun, failed), "TestA: outside its subtests");
  assertEquals(nameOf(...begun), "TestA: outside its subtests", "it timed out");
  assertEquals(nameOf(begun[0], failed), "TestA");
});

Deno.test("the parts of a librdkafka test are the subtests that its main function reaches", () => {
  const source = [
    "static void do_one(int a,\n                   int b) {\n  SUB_TEST();\n}",
    "static void\ndo_two(void) {\n  SUB_TEST_QUICK();\n}",
    "static void do_local(void) {\n  SUB_TEST();\n}",
    "static void do_all(void) {\n  do_two();\n}",
    "int main_0001_a(int argc, char **argv) {\n  do_one(1, 2);\n  do_all();\n}",
  ].join("\n\n");
  assertEquals(partsIn(source, "0001_a"), ["do_one", "do_two"]);
});

Deno.test("a failure of a librdkafka part is named after the case that failed", () => {
  const judge = (...lines: string[]) => {
    const printed = ["= Running test 0001_a =", ...lines].join("\n");
    const { test, outcome } = verdictOfPart("0001_a", "do_one", printed);
    return `${outcome} ${test}`;
  };
  const first = ["[ do_one:7: 0001_a#producer-2 first ]", "[ do_one:7: first: PASS (1s) ]"];
  const second = "[ do_one:7: second ]";
  const reported = '### Test "0001_a (do_one:7: 0001_a#producer-2 first)" failed at 0001-a.c:9';
  const passed = "= Test 0001_a PASSED =";
  assertEquals(judge(...first, second), "failed 0001_a.do_one: second");
  assertEquals(judge(...first, reported, second), "failed 0001_a.do_one: first");
  assertEquals(judge(), "failed 0001_a.do_one: no case began");
  assertEquals(judge(...first, passed), "passed 0001_a.do_one");
  assertEquals(judge(second, passed), "passed 0001_a.do_one");
  assertEquals(judge(passed), "skipped 0001_a.do_one");
  assertEquals(judge(second, "[ do_one:7: second: SKIP: no ]", passed), "skipped 0001_a.do_one");
});

Deno.test("a reason applies only to its own case and symptom", () => {
  const reasonOf = (test: string, printed: string) =>
    reasonFor("kafka-go", { test, outcome: "failed", printed });
  const symptom = "expected generation ID to be 1 but got 3";
  assertNotEquals(reasonOf("TestClientJoinGroup", symptom), null);
  assertEquals(reasonOf("TestClientJoinGroup", "unexpected EOF"), null);
  assertEquals(reasonOf("TestClientSyncGroup", symptom), null);
});
