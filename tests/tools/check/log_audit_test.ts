import { assertEquals } from "@std/assert";
import { auditLog, type Sent } from "../../../lib/tools/check/log_audit.ts";

const SENT: readonly Sent[] = [
  { producer: "a", value: "a1", outcome: "acknowledged", offset: 0 },
  { producer: "b", value: "b1", outcome: "acknowledged", offset: 1 },
  { producer: "a", value: "a2", outcome: "acknowledged", offset: 2 },
  { producer: "a", value: "a3", outcome: "unknown", offset: -1 },
  { producer: "a", value: "a4", outcome: "unknown", offset: -1 },
  { producer: "b", value: "b2", outcome: "refused", offset: -1 },
];

/** `-`: an offset without a message. */
function logOf(values: string): Map<number, string> {
  return new Map(values.split(" ").entries().filter(([, value]) => value !== "-"));
}

Deno.test("a lost, doubled, moved, strange, refused or overtaking message is found", () => {
  const problems = {
    "a1 b1 a2": [],
    "a1 b1 a2 a3": [],
    "a1 b1": ["a2 was acknowledged at 2, where nothing is"],
    "a1 b1 a2 a2": ["a2 is there twice, again at 3"],
    "a1 b1 a2 c1": ["c1 was never sent to this partition"],
    "a1 b1 a2 b2": ["b2 was refused and is at 3"],
    "a1 b1 a2 - a3": ["offset 3 is missing: 4 is in its place"],
    "a1 b1 a2 a4 a3": ["a4 overtook a message of its producer before it"],
    "a2 b1 a1": [
      "a1 was acknowledged at 0, where a2 is",
      "a2 was acknowledged at 2, where a1 is",
      "a2 overtook a message of its producer before it",
    ],
  };
  for (const [log, found] of Object.entries(problems)) {
    assertEquals(auditLog(logOf(log), SENT, { ordersAll: true }), found, log);
  }
  assertEquals(auditLog(logOf("a1 b1 a2 a4 a3"), SENT), []);
});

Deno.test("a message may be gone where a rule says so, but its offset stays taken", () => {
  const rules = { mayBeGone: ({ value }: Sent) => value === "b1" };
  assertEquals(auditLog(logOf("a1 - a2"), SENT, rules), []);
  const again: Sent = { producer: "c", value: "c1", outcome: "acknowledged", offset: 1 };
  assertEquals(auditLog(logOf("a1 c1 a2"), [...SENT, again], rules), ["c1 and b1 both got 1"]);
});
