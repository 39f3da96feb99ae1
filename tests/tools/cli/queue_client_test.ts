import { assert, assertEquals, assertRejects } from "@std/assert";
import { withClient } from "../../../lib/tools/operations/queue_client.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { statusOf } from "../../../lib/tools/cli/program.ts";
import { freeAddress } from "../../e2e/ports.ts";

Deno.test("Ctrl-C ends a command that waits for a cluster that is not there", async () => {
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
  assertEquals([error.code, statusOf(error)], ["cancelled", 130]);
  assert(performance.now() - startMs < connectMs);
  // The attempt itself ends in its own time.
  await new Promise((resolve) => setTimeout(resolve, connectMs + 100));
});
