/** These tests check the parameters with which a library builds queues and workers on the HTTP API. */

import { assertEquals, assertNotEquals, assertStringIncludes } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { batchResponse } from "../../../lib/gateways/http/routes/batches.ts";
import { RestWorld, SEND, WORK } from "./rest_world.ts";

const GROUP = "/groups/senders";
const configure = async (world: RestWorld, fields: object) =>
  (await world.ok(`PUT ${GROUP}`, { topics: ["mail"], ...fields })).settings;

Deno.test("if_missing changes no existing group, and a default does not replace a setting", () =>
  RestWorld.run({}, async (world) => {
    const defaults = { default_keep_results_seconds: 60 };
    const created = await configure(world, { ...defaults, if_missing: true, retries: 2 });
    assertEquals([created.retries, created.keep_results_seconds], [2, 60]);
    assertEquals((await configure(world, { if_missing: true, retries: 7 })).retries, 2);
    await configure(world, { keep_results_seconds: 0 });
    assertEquals((await configure(world, defaults)).keep_results_seconds, 0);
  }));

Deno.test("a prefetched job loses no attempt, and a group with a limit refuses prefetching", () =>
  RestWorld.run({}, async (world) => {
    await configure(world, { lease_seconds: 1 });
    await world.ok(SEND, { messages: [{ text: "a" }, { text: "b" }] });
    const take = (immediate: number) =>
      world.ok(`POST ${WORK}/take`, { max: 2, immediate, wait_seconds: 3 });
    const first = await take(1);
    assertEquals([first.jobs.length, first.may_prefetch], [2, true]);
    await world.sleep(5_000);
    const { jobs } = await world.ok(`GET ${GROUP}/jobs`);
    assertEquals(jobs.map(({ attempts }) => attempts), [1, 0]);
    await configure(world, { concurrency: 5 });
    const limited = await take(0);
    assertEquals([limited.jobs, limited.may_prefetch], [[], false]);
  }));

Deno.test("a long poll with known_version ends at a change, and done takes the running time", () =>
  RestWorld.run({}, async (world) => {
    await configure(world, { keep_results_seconds: 60 });
    await world.ok(SEND, { text: "a", id: "a" });
    const [{ job }] = await world.take();
    const { version } = await world.ok(`GET ${GROUP}/job?id=a`);
    const poll = () => world.ok(`GET ${GROUP}/job?id=a&wait_seconds=20&known_version=${version}`);
    assertEquals((await poll()).version, version);
    const [changed] = await Promise.all([
      poll(),
      world.sleep(1_000).then(() => world.ok(`POST ${WORK}/renew`, { job, progress: 1 })),
      world.sleep(2_000).then(() => world.ok(`POST ${WORK}/done`, { job, run_seconds: 0.25 })),
    ]);
    assertEquals([changed.job.state, changed.job.progress], ["running", 1]);
    assertNotEquals(changed.version, version);
    assertEquals((await poll()).job.run_seconds, 0.25);
  }));

Deno.test("steps, cursors, signals and children may have thousands of JSON values", () =>
  RestWorld.run({}, async (world) => {
    await configure(world, { steps: true });
    await world.ok(SEND, { text: "a", id: "a" });
    const [{ job }] = await world.take();
    const value = Array.from({ length: 5_000 }, (_, at) => at);
    assertEquals((await world.ok(`POST ${WORK}/step`, { job, name: "a", value })).value, value);
    await world.ok(`POST ${WORK}/save`, { job, name: "b", value });
    await world.ok(`POST ${GROUP}/job/signal`, { id: "a", name: "c", value });
    const children = Array.from(
      { length: 300 },
      () => ({ topic: "mail", group: "senders", json: 1 }),
    );
    assertEquals(
      (await world.ok(`POST ${WORK}/wait`, { job, name: "d", children })).suspended,
      true,
    );
  }));

Deno.test("a worker's name is stored with its errors, and a response says that a job is dead", () =>
  RestWorld.run({}, async (world) => {
    await configure(world, { retries: 1, backoff_seconds: 0 });
    await world.ok(SEND, { text: "a" });
    const fail = async (fields: object) => {
      const { jobs } = await world.ok(`POST ${WORK}/take`, { wait_seconds: 3, ...fields });
      return await world.ok(`POST ${WORK}/retry`, { job: jobs[0].job, error: "busy" });
    };
    assertEquals((await fail({ worker_name: "web.1~a" })).dead_after_attempt, undefined);
    assertEquals((await fail({})).dead_after_attempt, 2);
    const { jobs: [{ errors }] } = await world.ok(`GET ${GROUP}/jobs`);
    assertEquals(errors.map(({ worker }) => worker.split("@")[0]), ["web.1~a", "http"]);
  }));

Deno.test("large doubles keep their exponent only in results, and a number beyond them is refused", () =>
  RestWorld.run({}, async (world) => {
    await configure(world, { keep_results_seconds: 60 });
    const numbers = "[1e300,-1.5e16,10000000000000000,9007199254740993.0]";
    await world.ok(SEND, `{"json":${numbers}}`);
    const [{ job, message }] = await world.take();
    assertEquals(message, `[${10n ** 300n},-15000000000000000,10000000000000000,9007199254740993]`);
    await world.ok(`POST ${WORK}/done`, `{"job":"${job}","result":${numbers}}`);
    assertStringIncludes(
      (await world.raw(`GET ${GROUP}/job?address=mail/0/0`)).body,
      numbers,
    );
    const { body } = await world.raw(SEND, `{"json":${10n ** 400n}}`);
    assertStringIncludes(body, "a number beyond 1.8e308");
  }));

Deno.test("a message that a full disk refuses fails with unavailable, and names the cause", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    await world.ok(SEND, { text: "a" });
    const [{ broker }] = world.cluster.deployment.brokers;
    broker.servedReplica("mail", 0).space.refusal = () => new TrilogError("disk_full", "Cannot");
    const { status, body } = await world.raw(SEND, { messages: [{ text: "b" }] });
    const batch = JSON.parse(body);
    const single = JSON.parse((await world.raw(SEND, { text: "b" })).body);
    assertEquals(status, 503);
    for (const { code, cause } of [batch, batch.results[0], single]) {
      assertEquals([code, cause], ["unavailable", "disk_full"]);
    }
  }));

Deno.test("a batch fails with outcome_unknown if any failed item may have had an effect", () => {
  const codes = ["storage_full", "disk_full", "outcome_unknown"];
  const { body } = batchResponse(codes.map((code) => new TrilogError(code, "Cannot")));
  assertEquals(JSON.parse(body).code, "outcome_unknown");
});
