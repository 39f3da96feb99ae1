/** This test checks the argument of a step's function as applications pass it on. */

import { assertEquals } from "@std/assert";
import { stepArgument } from "../../../lib/client/workflows/step_argument.ts";
import { stepKeyOf } from "../../../lib/protocol/jobs/idempotency_key.ts";

Deno.test("a step keeps its idempotency key when it is copied or wrapped", () => {
  const step = stepArgument({ idempotencyKey: "job" }, "charge", () => {});
  for (const form of [step, { ...step }, new Proxy(step, {}), Object.create(step)]) {
    assertEquals(form.idempotencyKey, stepKeyOf("job", "charge"));
  }
});
