/** These tests check how commands wait for a connection to a cluster. */

import { assertEquals, assertRejects } from "@std/assert";
import { withClient } from "../../lib/cli/shared/queue_client.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { exitStatusOf } from "../../lib/terminal/program.ts";
import { freeAddress } from "../../tools/harness/ports.ts";
import { VirtualClock } from "../support/virtual_time.ts";

Deno.test("Ctrl-C ends a command that is waiting for an unreachable cluster", async () => {
  const flags = {
    bootstrap: [freeAddress()],
    tokenFile: undefined,
    tlsCa: undefined,
    user: undefined,
    passwordFile: undefined,
    // This clock stands still, so the wait cannot end by a timeout.
    runtime: { clock: new VirtualClock() },
  };
  const signal = AbortSignal.timeout(50);
  const work = withClient(flags, () => Promise.resolve(), { signal });
  const error = await assertRejects(() => work, TrilogError);
  assertEquals([error.code, exitStatusOf(error)], ["cancelled", 130]);
});
