/**
 * These tests check the comparison of a partition's log with the responses that its producers
 * received.
 */

import { assertEquals } from "@std/assert";
import { auditLog, type Sent } from "../../../lib/verify/check/log_audit.ts";

const SENT: readonly Sent[] = [
  { producer: "a", value: "a1", outcome: "acknowledged", offset: 0 },
  { producer: "b", value: "b1", outcome: "acknowledged", offset: 1 },
  { producer: "a", value: "a2", outcome: "acknowledged", offset: 2 },
  { producer: "a", value: "a3", outcome: "unknown", offset: -1 },
  { producer: "a", value: "a4", outcome: "unknown", offset: -1 },
  { producer: "b", value: "b2", outcome: "refused", offset: -1 },
];

/** Builds a log from space-separated values, in which `-` is an offset without a message. */
function logOf(values: string): Map<number, string> {
  return new Map(values.split(" ").entries().filter(([, value]) => value !== "-"));
}

Deno.test("the audit detects lost, duplicated, moved, unsent, refused and reordered messages", () => {
  const problems = {
    "a1 b1 a2": [],
    "a1 b1 a2 a3": [],
    "a1 b1": ["a2 was acknowledged at offset 2, which holds nothing"],
    "a1 b1 a2 a2": ["a2 is stored a second time at offset 3"],
    "a1 b1 a2 c1": ["c1 was never sent to this partition"],
    "a1 b1 a2 b2": ["b2 was refused, but is stored at offset 3"],
    "a1 b1 a2 - a3": ["offset 3 is missing: the log continues at offset 4"],
    "a1 b1 a2 a4 a3": ["a4 overtook an earlier message of its producer"],
    "a2 b1 a1": [
      "a1 was acknowledged at offset 0, which holds a2",
      "a2 was acknowledged at offset 2, which holds a1",
      "a2 overtook an earlier message of its producer",
    ],
  };
  for (const [log, found] of Object.entries(problems)) {
    assertEquals(auditLog(logOf(log), SENT, { requiresOrderOfAll: true }), found, log);
  }
  assertEquals(auditLog(logOf("a1 b1 a2 a4 a3"), SENT), []);
});

Deno.test("a message may be removed if a rule allows it, but its offset must not be reused", () => {
  const rules = { mayBeRemoved: ({ value }: Sent) => value === "b1" };
  assertEquals(auditLog(logOf("a1 - a2"), SENT, rules), []);
  const again: Sent = { producer: "c", value: "c1", outcome: "acknowledged", offset: 1 };
  assertEquals(auditLog(logOf("a1 c1 a2"), [...SENT, again], rules), [
    "c1 and b1 both got offset 1",
  ]);
});
