/** These tests check the messages that explain why a partition is unavailable. */

import { assertEquals } from "@std/assert";
import { type ErrorCode, errorCodes, errorFromWire, TrilogError } from "../../lib/base/errors.ts";
import { PartitionErrors } from "../../lib/client/connection/partition_errors.ts";

function response(code: ErrorCode, state: string, subcode?: string): TrilogError {
  return errorFromWire([
    code,
    `Cannot produce to logs/0: ${state}`,
    errorCodes[code].retryable,
    null,
  ], subcode);
}
const refused = new TrilogError("unavailable", "Cannot reach b2:1: connection refused");
const b = (number: number) => ({ address: `b${number}:1`, name: `b${number}` });

Deno.test("an error names the unresponsive brokers together with another broker's error", () => {
  const troubles = new PartitionErrors(() => true);
  troubles.record("p/1/0", "logs/0", b(1), response("not_leader", "logs/0 has no leader just now"));
  const error = troubles.record("p/1/0", "logs/0", b(2), refused);
  assertEquals(error.code, "unavailable");
  assertEquals(
    error.message,
    "Cannot use logs/0: logs/0 has no leader just now; b2 (b2:1) does not answer",
  );
  assertEquals(troubles.current, error.message.slice("Cannot use logs/0: ".length));
  troubles.record("p/1/0", "logs/0", b(1), response("not_leader", "another broker leads it"));
  assertEquals(troubles.current, "logs/0: another broker leads it; b2 (b2:1) does not answer");
});

Deno.test("a broker's error that names the missing brokers is used unchanged", () => {
  const troubles = new PartitionErrors(() => true);
  const state = "logs/0 has no majority: b2 and b3 not heard for 14 s";
  troubles.record("p/1/0", "logs/0", b(1), response("not_leader", state, "missing_quorum"));
  const error = troubles.record("p/1/0", "logs/0", b(2), refused);
  assertEquals(error.message, `Cannot use logs/0: ${state}`);
});

Deno.test("one timeout does not hide the broker's previous error", () => {
  const troubles = new PartitionErrors(() => true);
  const state = "logs/0 has no majority: b2 and b3 not heard for 14 s";
  const late = new TrilogError("deadline_exceeded", "Cannot call produce at b1:1: no answer");
  troubles.record("p/1/0", "logs/0", b(1), response("not_leader", state));
  const error = troubles.record("p/1/0", "logs/0", b(1), late);
  assertEquals([error.code, error.message], ["deadline_exceeded", `Cannot use logs/0: ${state}`]);
  troubles.record("p/1/0", "logs/0", b(1), late);
  assertEquals(troubles.current, "no broker of logs/0 answers: b1 (b1:1) (no answer)");
});

Deno.test("a success clears the error, and a refusal is passed on unchanged", () => {
  const troubles = new PartitionErrors(() => true);
  troubles.record("p/1/0", "logs/0", b(2), refused);
  troubles.succeeded("p/1/0");
  assertEquals(troubles.current, null);
  const refusal = response("message_too_large", "it is too large");
  assertEquals(troubles.record("p/1/0", "logs/0", b(1), refusal), refusal);
});

Deno.test("the errors of a deleted topic are removed", () => {
  const existing = new Set(["p/1/0", "p/2/0"]);
  const troubles = new PartitionErrors((raftGroupId) => existing.has(raftGroupId));
  troubles.record("p/1/0", "logs/0", b(1), response("unknown_group", "it has no replica of it"));
  assertEquals(troubles.current, "logs/0: it has no replica of it");
  existing.delete("p/1/0");
  assertEquals(troubles.current, null);
});

Deno.test("a user's partition is named before a coordinator partition, whichever failed first", () => {
  const troubles = new PartitionErrors(() => true);
  const silence = "answers: b2 (b2:1) (connection refused)";
  troubles.record("p/9/13", "trilog.internal.groups/13", b(2), refused);
  assertEquals(troubles.current, `no broker of trilog.internal.groups/13 ${silence}`);
  troubles.record("p/1/0", "logs/0", b(2), refused);
  assertEquals(troubles.current, `no broker of logs/0 ${silence}`);
});
