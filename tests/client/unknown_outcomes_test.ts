/** These tests check what a refusal means after an attempt was lost. */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { refusalAfterLostAttempt } from "../../lib/client/connection/unknown_outcomes.ts";
import { produceMethod } from "../../lib/protocol/mod.ts";

Deno.test("a missing topic does not prove that a lost append has stored nothing", () => {
  const refusal = new TrilogError("no_such_topic", "Cannot find topic mail: it does not exist");
  assertEquals(refusalAfterLostAttempt(refusal, produceMethod).code, "outcome_unknown");
  assertEquals(refusalAfterLostAttempt(refusal, { isRead: true }).code, "no_such_topic");
});
