/** This module starts a server whose workflow has jobs of several versions, in all their states. */

import type { Harness } from "../../tools/harness/harness.ts";
import { RetryingClient } from "./http_client.ts";
import { Servers } from "../../tools/harness/servers.ts";

export const HELD_REASON =
  "it began with version 1 and has stored step <b>refund</b>, which this " +
  'handler has not called. Release code that calls it, or that calls job.waive("<b>refund</b>")';

/**
 * The jobs of `orders/0` are, in order: held, restarted and suspended, running, dead and cleaned up,
 * stopped, and postponed.
 */
export async function serverWithVersions(harness: Harness) {
  const servers = new Servers(harness);
  await servers.started(1);
  const api = new RetryingClient([servers.addresses[0]]);
  const post = (route: string, fields: object) =>
    api.sendWithRetries(`POST /topics/orders/groups/orders/${route}`, fields);
  for (const name of ["orders", "removals"]) {
    await api.sendWithRetries("POST /topics", { name, until_done: true });
  }
  const settings = { topics: ["orders"], workflow: true, lease_seconds: 3_000 };
  await api.sendWithRetries("PUT /groups/orders", settings);
  const take = async (version) => (await post("take", { wait_seconds: 30, version })).jobs[0].job;
  const begin = async (version, fields = {}) => {
    await api.sendWithRetries("POST /topics/orders/messages", { text: '{"month":1}' });
    const job = await take(version);
    await post("step", { job, version, name: "refund", value: 1, ...fields });
    return job;
  };
  const cleanUp = (ifDead) => ({
    [ifDead ? "at_end_or_death" : "at_end"]: [{ topic: "removals", text: "1" }],
  });
  const held = await begin(1);
  await post("restart", { job: await begin(2, cleanUp(false)), version: 2, state: { month: 2 } });
  await post("wait", { job: await take(2), version: 2, name: "paid", signals: ["paid"] });
  await begin(2, cleanUp(false));
  await post("reject", { job: await begin(2, cleanUp(true)), error: "The card was declined" });
  const [stopped, postponed] = [await begin(undefined), await begin(3)];
  await post("release", { job: held, error: HELD_REASON, mismatch: true, pause_seconds: 3_000 });
  const error = "this handler skips the failed step refund. Restore the call";
  await post("retry", { job: stopped, error, mismatch: true, pause_seconds: 3_000 });
  await post("release", { job: postponed });
  while ((await api.sendWithRetries("GET /groups/orders/versions")).postponed === 0) {
    await post("take", { wait_seconds: 1, version: 2 });
  }
  return { api, url: `http://${servers.addresses[0]}/#`, servers };
}
