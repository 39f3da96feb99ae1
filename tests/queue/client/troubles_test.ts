import { assertEquals } from "@std/assert";
import { type ErrorCode, TrilogError } from "../../../lib/base/errors.ts";
import { Troubles } from "../../../lib/queue/client/troubles.ts";

function answer(code: ErrorCode, state: string): TrilogError {
  return new TrilogError(code, `Cannot produce to logs/0: ${state}`, { answered: true });
}
const refused = new TrilogError("unavailable", "Cannot reach b2:1: connection refused");
const b = (number: number) => ({ address: `b${number}:1`, name: `b${number}` });

Deno.test("an error names the brokers without an answer beside what another one said", () => {
  const troubles = new Troubles(() => true);
  troubles.note("p/1/0", "logs/0", b(1), answer("not_leader", "logs/0 has no leader just now"));
  const error = troubles.note("p/1/0", "logs/0", b(2), refused);
  assertEquals(error.code, "unavailable");
  assertEquals(
    error.message,
    "Cannot use logs/0: logs/0 has no leader just now; b2 (b2:1) does not answer",
  );
  assertEquals(troubles.current, error.message.slice("Cannot use logs/0: ".length));
  troubles.note("p/1/0", "logs/0", b(1), answer("not_leader", "another broker leads it"));
  assertEquals(troubles.current, "logs/0: another broker leads it; b2 (b2:1) does not answer");
});

Deno.test("an answer that says which brokers are missing is the whole reason", () => {
  const troubles = new Troubles(() => true);
  const state = "logs/0 has no majority: b2 and b3 not heard for 14 s";
  troubles.note("p/1/0", "logs/0", b(1), answer("not_leader", state));
  const error = troubles.note("p/1/0", "logs/0", b(2), refused);
  assertEquals(error.message, `Cannot use logs/0: ${state}`);
});

Deno.test("an answer that is late once does not hide the one before it", () => {
  const troubles = new Troubles(() => true);
  const state = "logs/0 has no majority: b2 and b3 not heard for 14 s";
  const late = new TrilogError("deadline_exceeded", "Cannot call produce at b1:1: no answer");
  troubles.note("p/1/0", "logs/0", b(1), answer("not_leader", state));
  const error = troubles.note("p/1/0", "logs/0", b(1), late);
  assertEquals([error.code, error.message], ["deadline_exceeded", `Cannot use logs/0: ${state}`]);
  troubles.note("p/1/0", "logs/0", b(1), late);
  assertEquals(troubles.current, "no broker of logs/0 answers: b1 (b1:1) (no answer)");
});

Deno.test("a success ends the trouble, and a refusal is passed on as it is", () => {
  const troubles = new Troubles(() => true);
  troubles.note("p/1/0", "logs/0", b(2), refused);
  troubles.succeeded("p/1/0");
  assertEquals(troubles.current, null);
  const refusal = answer("message_too_large", "it is too large");
  assertEquals(troubles.note("p/1/0", "logs/0", b(1), refusal), refusal);
});

Deno.test("the troubles of a topic that was deleted go with it", () => {
  const existing = new Set(["p/1/0", "p/2/0"]);
  const troubles = new Troubles((groupId) => existing.has(groupId));
  troubles.note("p/1/0", "logs/0", b(1), answer("unknown_group", "it has no replica of it"));
  assertEquals(troubles.current, "logs/0: it has no replica of it");
  existing.delete("p/1/0");
  assertEquals(troubles.current, null);
});

Deno.test("a user's partition is named before a home of groups, whichever failed first", () => {
  const troubles = new Troubles(() => true);
  const silence = "answers: b2 (b2:1) (connection refused)";
  troubles.note("p/9/13", "trilog.internal.groups/13", b(2), refused);
  assertEquals(troubles.current, `no broker of trilog.internal.groups/13 ${silence}`);
  troubles.note("p/1/0", "logs/0", b(2), refused);
  assertEquals(troubles.current, `no broker of logs/0 ${silence}`);
});
