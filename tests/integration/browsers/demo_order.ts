/** This module takes an order of an imaginary shop through its steps, until it awaits a review. */

import { Client, PermanentError } from "../../../lib/client/mod.ts";
import { type Harness, sleep } from "../../../tools/harness/harness.ts";

/** Resolves when the job `orders/0/0` has reached its last wait. */
export async function startDemoOrder(harness: Harness, bootstrap: string): Promise<void> {
  const client = await Client.connect({ bootstrap: [bootstrap] });
  const orders = client.queue("orders", { steps: true, backoffMs: 800, partitions: 1 });
  const packing = client.queue("packing", { steps: true, partitions: 1 });
  const reviewed = Promise.withResolvers<void>();
  let charges = 0;
  const workers = [
    orders.process(async (job) => {
      await job.step("reserve stock", () => sleep(400).then(() => ({ warehouse: "north" })));
      await job.step("charge", async () => {
        await sleep(900);
        const stack =
          "Error: 503 The payment provider is busy\n    at pay (file:///srv/shop/pay.ts:9:3)";
        if (++charges === 1) {
          throw Object.assign(new Error("503 The payment provider is busy"), { stack });
        }
        return { charge: "ch_4711", cents: 12_900 };
      });
      const parcels = await job.children("pack", job.data.items.map((item) => packing.child(item)));
      if (parcels.filter(({ state }) => state === "done").length === 0) return;
      await job.sleep("cool down", 1_500);
      reviewed.resolve();
      await job.waitFor("review", { signals: ["approved", "refused"], timeoutMs: 86_400_000 });
    }, { name: "shop", onError() {} }),
    packing.process(async ({ data: item }) => {
      await sleep(600);
      if (item === "vase") throw new PermanentError("The vase is out of stock");
      return { item, parcel: `P-${item.length}07` };
    }, { concurrency: 1, onError() {} }),
  ];
  harness.defer(async () => {
    await Promise.allSettled(workers.map((worker) => worker.stop({ graceMs: 0 })));
    client.close();
  });
  await orders.add({ customer: "ann", items: ["lamp", "cushion", "vase"] }, { id: "order-42" });
  await reviewed.promise;
}
