/**
 * This worker runs five releases of a saga, a subscription and a loop of tool calls. It has the same
 * handlers as `releases_application.py`, and `five_releases.ts` deploys both.
 *
 *     ADDRESS=... PROVIDER=... RELEASE=N deno run -A releases_application.ts [replay]
 *
 * With CARELESS=1, the release forgets its waivers.
 */

import { Client } from "../../../lib/client/mod.ts";
import { replayJobs } from "../../../lib/client/testing/mod.ts";

const { ADDRESS, PROVIDER, RELEASE, CARELESS } = Deno.env.toObject();
const release = Number(RELEASE);
const client = await Client.connect({ bootstrap: [ADDRESS] }, 60_000);
const declare = (name) => client.workflow(name, { version: release, leaseMs: 10_000 });

async function provide(effect: string, key: string): Promise<void> {
  await (await fetch(PROVIDER, { method: "POST", body: JSON.stringify({ effect, key }) })).text();
}

function step(job, name: string, effect: string) {
  return job.step(name, ({ idempotencyKey }) => provide(effect, idempotencyKey));
}

const HANDLERS = {
  /** Release 2 adds a step, 3 lets the customer cancel, and 4 removes the step again. */
  async orders(job) {
    const order = job.data;
    await step(job, "reserve", `reserve ${order}`);
    if (release >= 4 && !CARELESS) job.waive("screen");
    if (release < 4 && job.version >= 2) await step(job, "screen", `screen ${order}`);
    await step(job, "charge", `charge ${order}`);
    const signals = release >= 3 ? ["approved", "cancelled"] : ["approved"];
    const { name } = await job.waitFor("decision", { signals });
    if (release < 3 || name === "approved") return await step(job, "ship", `ship ${order}`);
    await step(job, "refund", `refund ${order}`);
    await job.waitFor("settled");
  },

  /** Release 2 adds a step, 3 renames the payment, and 5 removes the added step. */
  async plans(job) {
    const { customer, month } = job.data;
    const payment = release >= 3 && job.version >= 3 ? "invoice" : "bill";
    await step(job, payment, `bill ${customer} ${month}`);
    if (release >= 5 && !CARELESS) job.waive("report");
    if (release < 5 && job.version >= 2) await step(job, "report", `report ${customer} ${month}`);
    const { name } = await job.waitFor("next", { signals: ["renew", "stop"] });
    if (name === "renew") await job.restart({ customer, month: month + 1 });
  },

  /** Release 2 adds a step to the loop, and 3 moves it. */
  async agents(job) {
    const box = job.data;
    await job.step("plan removal", ({ sendAtEnd }) => sendAtEnd(declare("removals"), box));
    await step(job, "create", `create ${box}`);
    for (let round = 1;; round += 1) {
      const { value } = await job.waitFor(`prompt ${round}`, { signals: ["prompt"] });
      if (value === "end") return;
      const names = [["tool"], ["audit", "tool"], ["tool", "audit"]][Math.min(job.version, 3) - 1];
      for (const name of names) await step(job, `${name} ${round}`, `${name} ${box} ${round}`);
    }
  },

  removals: (job) => provide(`remove ${job.data}`, job.idempotencyKey),
};

const workflows = Object.entries(HANDLERS).map(([name, handler]) => [declare(name), handler]);
if (Deno.args[0] === "replay") {
  for (const [workflow, handler] of workflows) await replayJobs(workflow, handler);
  client.close();
} else {
  const options = { concurrency: 4 };
  await Promise.all(workflows.map(([one, handler]) => one.process(handler, options).ready));
  console.error("The worker of queue removals is ready");
}
