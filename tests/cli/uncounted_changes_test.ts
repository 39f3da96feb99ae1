/** A caller of `retry` or `cancel` is never given a count that a lost response has made too low. */

import { assertEquals, assertMatch } from "@std/assert";
import { resolveDead } from "../../lib/client/jobs/work_groups.ts";
import { changeJobsMethod, deadJobsMethod } from "../../lib/protocol/mod.ts";
import { failure, smallScenario } from "../coordinator/jobs/results/scenario.ts";
import { RestWorld, SEND, WORK } from "../gateways/http/rest_world.ts";

/** Makes each change of jobs lose an attempt, as if its coordinator had failed. */
function lose(client, part: "request" | "response"): void {
  const request = Object.getPrototypeOf(client).partitionRequest.bind(client);
  client.partitionRequest = async (topic, partition, method, fields, options) => {
    if (method === changeJobsMethod || method === deadJobsMethod) {
      if (part === "response") await request(topic, partition, method, fields, options);
      options.onUnknownOutcome();
    }
    return await request(topic, partition, method, fields, options);
  };
}

Deno.test("a count is unknown only if the repeated request finds its jobs changed", () =>
  smallScenario(async ({ client }) => {
    const queue = client.queue("mail", { partitions: 1, history: false });
    const add = async () => (await queue.add(1, { delayMs: 60_000 })).address;
    assertEquals(await queue.cancel(await add()), 1);
    lose(client, "request");
    assertEquals(await queue.cancel(await add()), 1);
    lose(client, "response");
    const { count, isLowerBound } = await client.jobs("mail").change("cancel", await add(), {});
    assertEquals([count, isLowerBound], [0, true]);
    await failure(queue.cancel(await add()), "outcome_unknown", "Cannot count the cancelled jobs");
    await Promise.all([add(), add()]);
    const error = await failure(queue.retry({ state: "delayed" }), "outcome_unknown");
    assertEquals([error.retryable, (await queue.counts()).ready], [false, 2]);
    await resolveDead(client, "mail", "drop", (counts) => assertEquals(counts.isLowerBound, true));
  }));

Deno.test("a repeated HTTP request without a stored response reports no count that may be low", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    await world.ok(`POST ${WORK}/take`);
    const cancel = (body, id: string, isRetry: boolean) =>
      world.ask("POST /groups/senders/jobs/cancel", body, {
        headers: { "trilog-request-id": id, "trilog-retry": String(isRetry) },
      });
    const all = { topic: "mail" };
    await world.ok(SEND, { text: "a" });
    assertEquals((await cancel(all, "stored", false)).count, 1);
    await world.sleep(1_000);
    assertEquals((await cancel(all, "stored", true)).count, 1);
    await world.ok(SEND, { text: "b" });
    assertEquals((await cancel({ address: "mail/0/1" }, "single", true)).count, 1);
    await world.ok(SEND, { text: "c" });
    const { http, code, message } = await cancel(all, "lost", true);
    assertEquals([http, code], [409, "outcome_unknown"]);
    assertMatch(message, /at least 1 job was cancelled/);
  }));
