/** This test runs the workers of release 0.7.0, which has no workflows, beside those of this build. */

import { assertEquals } from "@std/assert";
import { skippedIf } from "../../tools/harness/harness.ts";
import { Shop } from "../integration/workflows/shop.ts";
import { skipUnlessLinux } from "../../tools/harness/skipping.ts";
import { hasSources, LEVEL_6_RELEASE, sourcesOf } from "./builds.ts";

/** These catch no failure, so both releases do the same with them. */
const KINDS = ["saga fine", "approval large", "campaign spring", "webhook paid"];

const { test } = skippedIf(skipUnlessLinux() || !hasSources(LEVEL_6_RELEASE));

async function finish(shop: Shop, round: string, jobs): Promise<void> {
  await shop.decide(round, jobs);
  await shop.assertEffects(round, jobs);
  shop.assertCalls(round);
}

test("workers of 0.7.0 share the jobs of a workflow, except those with a stored failure", async (harness) => {
  const shop = await new Shop(harness).start();
  const worker = await shop.worker();
  const old = await shop.worker("good", await sourcesOf(LEVEL_6_RELEASE));
  // One worker is busy with a campaign while the other runs the second, so both take part.
  const busy = shop.hold(["mail 20 spring first"]);
  const first = await shop.addAll("first", KINDS);
  await busy.reached();
  await finish(shop, "second", await shop.addAll("second", KINDS));
  busy.release();
  await finish(shop, "first", first);

  await old.terminate();
  const patient = await shop.add("saga", "patient rollback");
  await shop.until("the wait", async () => (await patient.status()).state === "suspended");

  // After a rollback, the job with the stored failure waits, and ids are still held.
  assertEquals(await worker.terminate(), 143);
  await shop.worker("good", await sourcesOf(LEVEL_6_RELEASE));
  await patient.signal("survey");
  await finish(shop, "third", await shop.addAll("third", KINDS));
  assertEquals(shop.calls.has("confirm patient rollback"), false);
  await shop.until("the finding", async () => {
    const { stdout } = await harness.run(["explain", "saga", "--bootstrap", shop.address]);
    return /stored failure/.test(stdout);
  });

  await shop.worker();
  await shop.assertEffects("rollback", new Map([["saga patient", patient]]), {
    "saga patient": ["reserve", "charge", "refund", "release"],
  });
});
