/** These tests check which requests of a caller that has gone a gateway still carries out. */

import { assert, assertEquals } from "@std/assert";
import { Retry } from "../../../lib/base/async/retry.ts";
import { MANAGERS_CHANGE } from "../../../lib/base/requests/effects.ts";
import { ReceivedRequest, UNIDENTIFIED } from "../../../lib/base/requests/received_request.ts";
import { StallMonitor } from "../../../lib/base/requests/stall_monitor.ts";
import { RequestAttempts } from "../../../lib/client/connection/request_attempts.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { stall } from "../../support/stalls.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { RestWorld } from "../../gateways/http/rest_world.ts";

const GONE = { signal: AbortSignal.abort() };

Deno.test("a stall drops the abandoned writes to the store that could undo newer ones", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    const { stalls } = world.cluster.deployment.managers[0].server!;
    const { revision } = await world.ask("PUT /kv/k", { value: "new" }, GONE);
    const entry = await world.ok("GET /kv/k");
    stall(stalls);
    for (const headers of [{}, { "if-match": "*" }]) {
      await world.ask("PUT /kv/k", { value: "old" }, { ...GONE, headers });
      await world.ask("PATCH /kv/k", { ttl_seconds: 1 }, { ...GONE, headers });
      await world.ask("DELETE /kv/k", {}, { ...GONE, headers });
      assertEquals(await world.ok("GET /kv/k"), entry);
      await world.sleep(3_000);
    }
    const release = { ...GONE, headers: { "if-match": `"${revision}"` } };
    assertEquals((await world.ask("DELETE /kv/k", {}, release)).existed, true);
    assertEquals((await world.ask("PUT /kv/k", { value: "a", request_id: "r" }, GONE)).http, 200);
    const startMs = stalls.elapsedMs();
    await world.ok("PUT /kv/k", { value: "b" });
    assert(stalls.elapsedMs() - startMs < 100);
  }));

Deno.test("without a stall, a gateway sends an abandoned change once", async () => {
  const clock = new VirtualClock();
  const origin = new ReceivedRequest(new StallMonitor(clock), UNIDENTIFIED, () => true);
  const attempts = new RequestAttempts(MANAGERS_CHANGE, new Retry(clock, Infinity), origin);
  await attempts.admit();
  attempts.next();
  await rejectsWith("unavailable", () => attempts.admit());
});
