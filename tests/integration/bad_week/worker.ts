/**
 * This worker charges each order, and leaves its parcel to `shipper.py`. Version 2 adds a step in both workers. The bad release fails half
 * of the orders in the middle of their charge, and adds a rate limit that is too low.
 */

import { openShop } from "./orders.ts";

const env = Deno.env.toObject();
const isBad = env.RELEASE === "bad";
const { client, orders, parcels } = openShop(
  env,
  Number(env.VERSION),
  isBad ? { rate: { limit: 4, periodMs: 1_000 } } : {},
);

async function create(kind: string, order: number, key: string): Promise<string> {
  const request = { method: "POST", headers: { "idempotency-key": key }, body: String(order) };
  return await (await fetch(`${env.SERVICES_URL}/${kind}`, request)).text();
}

const worker = orders.process(async (job) => {
  if (job.version >= 2) await job.step("screen", () => "accepted");
  await job.step("charge", async ({ idempotencyKey }) => {
    await create("payment", job.data, idempotencyKey);
    if (isBad && job.data % 2 === 0) throw new Error("unknown tax rate");
  });
  const [parcel] = await job.children("ship", [parcels.child(job.data)]);
  if (parcel.state !== "done") throw new Error(`the parcel is ${parcel.state}`);
  await job.step("receipt", (step) => create("receipt", job.data, step.idempotencyKey));
}, { concurrency: 100 });

await worker.finished;
client.close();
