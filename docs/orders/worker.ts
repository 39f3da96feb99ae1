// This worker takes each order through its payment, its approval and its packing to a shipment.

import process from "node:process";
import { Client, type QueueJob } from "trilog";

interface Order {
  cents: number;
  items: string[];
}

const { TRILOG_BOOTSTRAP = "127.0.0.1:9001", SERVICES_URL = "http://127.0.0.1:8080" } = process.env;
const DAY_MS = 86_400_000;

const client = await Client.connect({ bootstrap: TRILOG_BOOTSTRAP.split(",") });
await client.createTopic("shipments", { ifNotExists: true });

/** With a short lease, the jobs of a killed worker soon run again. */
const settings = { leaseMs: 2_000, backoffMs: 100, retries: 20 };
const orders = client.queue<Order, string>("orders", {
  ...settings,
  outcomes: "order-outcomes",
});
const packing = client.queue<string, string>("packing", settings);

/** Asks a service to create something, and returns its id. The key makes a repetition harmless. */
async function create(kind: string, subject: string, idempotencyKey: string): Promise<string> {
  const response = await fetch(`${SERVICES_URL}/${kind}`, {
    method: "POST",
    headers: { "idempotency-key": idempotencyKey },
    body: subject,
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`The service answered ${response.status}: ${text}`);
  return text;
}

async function fulfil(job: QueueJob<Order>): Promise<string> {
  const { id: order, data: { cents, items } } = job;
  const payment = await job.step(
    "pay",
    ({ idempotencyKey }) => create("payment", `${cents} cents for ${order}`, idempotencyKey),
  );
  const refund = async (reason: string) => {
    await job.step("refund", ({ idempotencyKey }) => create("refund", payment, idempotencyKey));
    return `refunded: ${reason}`;
  };

  const signals = ["approved", "refused"];
  const answer = await job.waitFor("review", { signals, timeoutMs: 3 * DAY_MS });
  if (answer?.name !== "approved") return await refund(answer?.name ?? "not reviewed in time");

  const packed = await job.children("pack", items.map((item) => packing.child(item)));
  if (packed.some(({ state }) => state !== "done")) return await refund("not packed");

  const parcels = packed.map(({ result }) => result);
  job.send("shipments", { order, payment, parcels }, { key: order });
  return "shipped";
}

const workers = [
  orders.process(fulfil, { concurrency: 10 }),
  packing.process((job) => create("parcel", job.data, job.idempotencyKey), { concurrency: 10 }),
];
await Promise.all(workers.map((worker) => worker.ready));
console.log("waiting for orders");
