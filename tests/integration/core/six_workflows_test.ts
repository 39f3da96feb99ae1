/**
 * This test counts each effect of six workflows that have no options, through a deployment, kills and
 * the repair of a bad release. `../workflows/application.ts` has their handlers.
 */

import { assertEquals } from "@std/assert";
import { onLinux, type RunningProcess } from "../../../tools/harness/harness.ts";
import { Shop, WORKFLOWS } from "../workflows/shop.ts";

/** A step of each workflow, which is running when its worker gets a signal. */
function stepsInFlight(round: string): string[] {
  const steps = ["refund refused", "remind 2 late", "notify large", "mail 20 spring", "book paid"];
  return [...steps.map((step) => `${step} ${round}`), `pack basket ${round} book`];
}

async function deployment(shop: Shop, old: RunningProcess): Promise<RunningProcess> {
  const steps = shop.hold(stepsInFlight("deployed"));
  const jobs = await shop.addAll("deployed");
  await steps.reached();
  old.signal("SIGTERM");
  const worker = await shop.worker();
  assertEquals(old.exited, false);
  steps.release();
  assertEquals(await old.status(), 143);
  await shop.decide("deployed", jobs);
  await shop.assertEffects("deployed", jobs);
  shop.assertCalls("deployed");
  return worker;
}

async function kills(shop: Shop, first: RunningProcess): Promise<RunningProcess> {
  const steps = shop.hold(stepsInFlight("killed"));
  const jobs = await shop.addAll("killed");
  await steps.reached();
  await first.kill();
  await shop.crashServer();
  const second = await shop.worker();
  // A refusal that follows a crash does not prove that the first call has failed too.
  const shipping = shop.hold(["ship refused unsure"]);
  const unsure = await shop.addAll("unsure", ["saga refused"]);
  await shipping.reached();
  await second.kill();
  const worker = await shop.worker();
  await shop.decide("killed", jobs);
  await shop.assertEffects("killed", jobs);
  assertEquals(shop.calls.get("ship refused killed"), 1);
  await shop.assertEffects("unsure", unsure, {
    "saga refused": ["reserve", "charge", "ask support"],
  });
  return worker;
}

async function repair(shop: Shop, good: RunningProcess): Promise<void> {
  await good.interrupt();
  const bad = await shop.worker("bad");
  const jobs = await shop.addAll("repaired");
  await shop.decide("repaired", jobs);
  const queues = [...WORKFLOWS, "parcels"].map((name) => shop.client.queue(name));
  // The twelve retries would take 40 minutes. One parent waits for its two dead children, and
  // each earlier round has left a dead child too.
  await shop.until("the deaths", async () => {
    await Promise.all(queues.map((queue) => queue.retry({ state: "delayed" })));
    const counts = await Promise.all(queues.map((queue) => queue.counts()));
    return counts.map(({ dead }) => dead).join() === "4,1,1,0,1,1,4";
  });
  await bad.terminate();
  await shop.worker();
  for (const { name } of [...queues, ...queues]) {
    await shop.run("job", "retry", name, "--state", "dead", "--error", "a bug");
  }
  await shop.assertEffects("repaired", jobs);
  shop.assertCalls("repaired");
}

onLinux.test("six workflows make each effect once through a deployment, kills and a repair", async (harness) => {
  const shop = await new Shop(harness).start();
  await repair(shop, await kills(shop, await deployment(shop, await shop.worker())));
});
