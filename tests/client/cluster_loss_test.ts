/** These tests check when a client concludes that another cluster has replaced its own. */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { ClusterLoss } from "../../lib/client/connection/cluster_loss.ts";
import { VirtualClock } from "../support/virtual_time.ts";

const foreign = new TrilogError("wrong_cluster", "Cannot connect: foreign", { answered: true });
const silent = new TrilogError("unavailable", "Cannot connect: refused");
const own = new TrilogError("not_leader", "Cannot fetch: another leads", { answered: true });

Deno.test("a cluster is lost at once when all of its managers are replaced", () => {
  const loss = new ClusterLoss(new VirtualClock(), () => ["m1", "m2"]);
  loss.recordOutcome("m1", foreign);
  assertEquals(loss.errorAfter(foreign), null);
  loss.recordOutcome("m2", foreign);
  const { code, retryable } = loss.errorAfter(silent)!;
  assertEquals([code, retryable], ["wrong_cluster", false]);
  assertEquals(loss.errorAfter(own), null, "a broker of the own cluster still responds");
});

Deno.test("unresponsive managers get 30 seconds to return, and any response from them resets that time", async () => {
  const clock = new VirtualClock();
  const loss = new ClusterLoss(clock, () => ["m1", "m2"]);
  loss.recordOutcome("m2", silent);
  await clock.run(60_000);
  assertEquals(loss.errorAfter(silent), null, "an outage alone is no loss");
  loss.recordOutcome("m1", foreign);
  await clock.run(29_000);
  assertEquals(loss.errorAfter(silent), null);
  await clock.run(1_000);
  assertEquals(loss.errorAfter(silent)?.code, "wrong_cluster");
  loss.recordOutcome("m2", own);
  assertEquals(loss.errorAfter(silent), null);
});
