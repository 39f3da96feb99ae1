/** These tests check the routes for the progress, the status and the results of jobs. */

import { assertEquals, assertMatch, assertNotEquals } from "@std/assert";
import { RestWorld, SEND, WORK } from "./rest_world.ts";

const GROUP = "/groups/senders";
const keepResults = (world: RestWorld) =>
  world.ok(`PUT ${GROUP}`, { topics: ["mail"], keep_results_seconds: 60, retries: 0 });

Deno.test("a worker reports progress and a result, and a long poll returns them", () =>
  RestWorld.run({}, async (world) => {
    await keepResults(world);
    await world.ok(SEND, { text: "a", id: "a" });
    const status = async (query = "") => (await world.ok(`GET ${GROUP}/job?id=a${query}`)).job;
    assertEquals((await status("&wait_seconds=1")).state, "ready");
    const [{ job, address, last_attempt, idempotency_key }] = await world.take();
    assertEquals([last_attempt, idempotency_key.length], [true, 32]);
    await world.ok(`POST ${WORK}/renew`, { job, progress: { percent: 40 } });
    assertEquals((await status()).progress, { percent: 40 });
    const tooLong = await world.ask(`POST ${WORK}/renew`, { job, progress: "x".repeat(1_023) });
    assertEquals([tooLong.http, tooLong.code], [413, "value_too_large"]);
    const [ended] = await Promise.all([
      status("&wait_seconds=20"),
      world.ok(`POST ${WORK}/done`, { job, result: "123" }),
    ]);
    assertEquals([ended.address, ended.state, ended.ended, ended.result], [
      address,
      "done",
      true,
      "123",
    ]);
    const { results } = await world.ok(`GET ${GROUP}/results`);
    assertEquals(results.map(({ id, result }) => [id, result]), [["a", "123"]]);
    assertNotEquals((await world.ok(`GET ${GROUP}/statistics`)).running_seconds, null);
    assertEquals((await world.ask(`GET ${GROUP}/job?id=b&wait_seconds=20`)).http, 404);
  }));

Deno.test("a batch may carry many large results, and one beyond the limit makes its job dead", () =>
  RestWorld.run({}, async (world) => {
    await keepResults(world);
    await world.ok(SEND, { messages: Array.from({ length: 20 }, () => ({ text: "a" })) });
    const taken = [];
    while (taken.length < 20) taken.push(...await world.take(20));
    const jobs = taken.map(({ job }, at) => ({
      job,
      result: "x".repeat(at === 0 ? 65_535 : 65_534),
    }));
    const { results } = await world.ask(`POST ${WORK}/done`, { jobs });
    assertEquals(results.map(({ code }) => code), [
      "value_too_large",
      ...new Array(19).fill(undefined),
    ]);
    const { job } = await world.ok(`GET ${GROUP}/job?address=${taken[0].address}`);
    assertMatch(`${job.state} ${job.error.message}`, /^dead .*limit of 65536 bytes/);
    assertEquals((await world.ok(`GET ${GROUP}/statistics`)).results, 19);
  }));
