/** This module deploys the releases of a workflow in a simulated cluster. */

import { callCoordinatorOf } from "../../../lib/client/connection/coordinators.ts";
import { jobVersionsMethod } from "../../../lib/protocol/mod.ts";
import { smallScenario } from "../jobs/results/scenario.ts";

export const QUIET = { onError() {}, stopOnSignal: false };

/** `deploy` replaces the worker of the workflow `orders`, and `steps` runs steps that record effects. */
export function releaseScenario(run, settings = {}, limitMs?: number) {
  return smallScenario(async (world) => {
    const { client, wait } = world;
    const release = (version, options = {}) =>
      client.workflow("orders", { retries: 2, backoffMs: 10, version, ...settings, ...options });
    const effects = [];
    let worker;
    await run({
      ...world,
      release,
      effects,
      orders: release(1),
      async deploy(version, handler, options = {}, declared = {}) {
        await worker?.stop();
        worker = release(version, declared).process(handler, { ...QUIET, ...options });
        await worker.ready;
        return worker;
      },
      async steps(job, ...names) {
        for (const name of names) await job.step(name, () => void effects.push(name));
      },
      async reaches(job, state) {
        while ((await job.status()).state !== state) await wait(100);
      },
      versions: () =>
        callCoordinatorOf(client, "orders", jobVersionsMethod, { group: "orders" }, 5_000),
    });
  }, limitMs);
}
