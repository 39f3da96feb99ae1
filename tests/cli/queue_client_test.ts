/** These tests check how commands wait for a connection to a cluster. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { withClient } from "../../lib/cli/shared/queue_client.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { exitStatusOf } from "../../lib/terminal/program.ts";
import { freeAddress } from "../e2e/ports.ts";

Deno.test("Ctrl-C ends a command that is waiting for an unreachable cluster", async () => {
  const flags = {
    bootstrap: [freeAddress()],
    tokenFile: undefined,
    tlsCa: undefined,
    user: undefined,
    passwordFile: undefined,
  };
  const connectMs = 4_000;
  const startMs = performance.now();
  const signal = AbortSignal.timeout(50);
  const work = withClient(flags, () => Promise.resolve(), { connectMs, signal });
  const error = await assertRejects(() => work, TrilogError);
  assertEquals([error.code, exitStatusOf(error)], ["cancelled", 130]);
  assert(performance.now() - startMs < connectMs);
  // Wait for the abandoned connection attempt to time out.
  await new Promise((resolve) => setTimeout(resolve, connectMs + 100));
});
