/** These tests check the routes for outcomes, groups, jobs, schedules and the settings of topics. */

import { assert, assertEquals } from "@std/assert";
import { type Fields, RestWorld, SEND, WORK } from "./rest_world.ts";

const GROUP = "/groups/senders";

async function send(world: RestWorld, ...texts: string[]): Promise<void> {
  await world.ok(SEND, { messages: texts.map((text) => ({ text })) });
}

async function listed(world: RestWorld, query = ""): Promise<string[]> {
  const { jobs } = await world.ok(`GET ${GROUP}/jobs?${query}`);
  return jobs.map(({ message, state }: Fields) => `${message} ${state}`);
}

Deno.test("a batch of outcomes may mix the jobs of several polls, with details for each", () =>
  RestWorld.run({}, async (world) => {
    await send(world, "a", "b", "c", "d");
    const [a, b, c, d] = [...await world.take(2), ...await world.take(2)].map(({ job }) => job);
    const { results } = await world.ok(`POST ${WORK}/done`, { jobs: [a, { job: d }, a] });
    assertEquals(results, [a, d, a].map((job) => ({ job, status: "success" })));
    const renewal = await world.ask(`POST ${WORK}/renew`, { jobs: [b, a, c] });
    assertEquals([renewal.http, renewal.code, renewal.lease_seconds], [400, "fenced", 30]);
    assertEquals(renewal.results.map(({ code }: Fields) => code), [undefined, "fenced", undefined]);
    await world.ok(`POST ${WORK}/retry`, {
      pause_seconds: 600,
      error: "timeout \ud800",
      jobs: [b, { job: c, pause_seconds: 0, error: { message: "é".repeat(9e5), stack: "at f" } }],
    });
    assertEquals(await listed(world), ["b delayed", "c ready"]);
    const [[short], [long]] = (await world.ok(`GET ${GROUP}/jobs`)).jobs
      .map(({ errors }: Fields) => errors);
    assertEquals([short.attempt, short.message, short.stack], [1, "timeout \ufffd", null]);
    assertEquals([/^é{256,1024}/.test(long.message), long.stack], [true, "at f"]);
    const { counts } = await world.ok(`GET ${GROUP}`);
    assertEquals([counts.completed, counts.failed_attempts], [2, 2]);
  }));

Deno.test("a pause is honoured or refused, and released routes do not ignore new parameters", () =>
  RestWorld.run({}, async (world) => {
    await send(world, "a");
    const [{ job }] = await world.take();
    for (const pause_seconds of [-1, 3_155_760_001, Number.MAX_SAFE_INTEGER, "soon"]) {
      const refusal = await world.refusal(`POST ${WORK}/release`, { job, pause_seconds });
      assertEquals(refusal, "400 invalid_argument");
    }
    const message = { topic: "mail", producer_id: 1, message: "m", delay_seconds: 60 };
    assertEquals(await world.refusal("POST /producer/produce", message), "400 invalid_argument");
    await world.ok(`POST ${WORK}/release`, { job, pause_seconds: 3_155_760_000, max: 1 });
    const { ready_at, time } = (await world.ok(`GET ${GROUP}/jobs/mail/0/0`)).job;
    assertEquals(Math.round((Date.parse(ready_at) - Date.parse(time)) / 86_400_000), 36_525);
  }));

Deno.test("a group is created, changed, paused, resumed and deleted", () =>
  RestWorld.run({}, async (world) => {
    assertEquals(await world.ok("GET /groups"), { groups: [] });
    assertEquals(await world.refusal(`GET ${GROUP}`), "404 no_such_group");
    await world.ok("POST /topics", { name: "dead" });
    const settings = {
      ...{ retries: 5, backoff_seconds: 1.1, longest_backoff_seconds: 60, lease_seconds: 10 },
      ...{ dead_letters: "dead", ordered: true, timeout_seconds: 300, keep_dead_seconds: 3_600 },
      ...{ rate: { limit: 100, period_seconds: 0.5 }, concurrency: 20, keep_results_seconds: 60 },
      ...{ steps: true, workflow: true, outcomes: "dead" },
      ...{ per_key: null, debounce: null, history: null },
    };
    const created = await world.ok(`PUT ${GROUP}`, { topics: ["mail"], ...settings });
    assertEquals([created.topics, created.settings], [["mail"], settings]);
    const removed = { rate: null, concurrency: null, dead_letters: null };
    assertEquals((await world.ok(`PUT ${GROUP}`, removed)).settings, { ...settings, ...removed });
    assertEquals(
      await world.refusal(`POST ${GROUP}/pause`, { seconds: 5 }),
      "400 invalid_argument",
    );
    await world.ok(`POST ${GROUP}/pause`);
    await send(world, "a");
    assertEquals(await world.take(), []);
    const [{ paused, counts }] = (await world.ok("GET /groups")).groups;
    assertEquals([paused, counts.ready], [true, 1]);
    await world.ok(`POST ${GROUP}/resume`);
    const { jobs, timeout_seconds } = await world.ok(`POST ${WORK}/take`, { wait_seconds: 3 });
    assertEquals([jobs.length, timeout_seconds], [1, 300]);
    assertEquals(await world.refusal(`DELETE ${GROUP}`), "409 group_not_empty");
    await world.ok(`POST ${WORK}/done`, { job: jobs[0].job });
    await world.ok(`DELETE ${GROUP}`);
    assertEquals(await world.refusal(`DELETE ${GROUP}`), "404 no_such_group");
  }));

Deno.test("jobs are listed, retried and cancelled by address, id and filter", () =>
  RestWorld.run({}, async (world) => {
    await world.ok(SEND, { messages: ["a", "b", "c"].map((text) => ({ text, id: `id ${text}` })) });
    const jobs = (await world.take()).map(({ job, message }) => ({ job, error: `No ${message}` }));
    await world.ok(`POST ${WORK}/reject`, { jobs });
    world.killCoordinator();
    assertEquals((await world.ok(`GET ${GROUP}/jobs?state=dead&limit=2`)).next, "mail/0/1");
    assertEquals(await listed(world, "after=mail%2F0%2F1"), ["c dead"]);
    assertEquals(await listed(world, "error=no+b"), ["b dead"]);
    assertEquals(await listed(world, "id=id+b&state=dead&error=no&after=mail/0/0"), ["b dead"]);
    for (const other of ["state=ready", "topic=other", "error=x", "after=mail/0/1"]) {
      assertEquals(await listed(world, `id=id+b&${other}`), [], other);
    }
    // None of these may be taken for a request about all dead jobs.
    for (const body of [{}, { id: null, state: "dead" }, { adress: "mail/0/0", state: "dead" }]) {
      assertEquals(await world.refusal(`POST ${GROUP}/jobs/cancel`, body), "400 invalid_argument");
    }
    assertEquals(await world.ok(`POST ${GROUP}/jobs/retry`, { error: "No a" }), { count: 1 });
    const inOtherState = { address: "mail/0/2", state: "delayed" };
    assertEquals(await world.ok(`POST ${GROUP}/jobs/retry`, inOtherState), { count: 0 });
    assertEquals(await world.ok(`POST ${GROUP}/jobs/cancel`, { id: "id b" }), {
      count: 1,
      freed_ids: 1,
    });
    assertEquals(await world.refusal(`GET ${GROUP}/jobs/mail/0/1`), "404 no_such_job");
    assertEquals(await listed(world), ["a ready", "c dead"]);
    assertEquals(await world.ok(`POST ${GROUP}/jobs/cancel`, { address: "mail/0/2" }), {
      count: 1,
      freed_ids: 1,
    });
  }));

Deno.test("a page of large jobs ends early, and the next pages have the others", () =>
  RestWorld.run({}, async (world) => {
    await world.ok(`PUT ${GROUP}`, { topics: ["mail"] });
    const base64 = new Uint8Array(400_000).toBase64();
    for (let count = 0; count < 3; count += 1) await world.ok(SEND, { base64 });
    await world.sleep(3_000);
    const first = await world.ok(`GET ${GROUP}/jobs`);
    assertEquals([first.jobs.length, first.next], [2, "mail/0/1"]);
    const second = await world.ok(`GET ${GROUP}/jobs?after=${first.next}`);
    assertEquals([second.jobs.length, second.next], [1, null]);
  }));

Deno.test("a schedule runs now, once for each request id, and an ambiguous one is refused", () =>
  RestWorld.run({}, async (world) => {
    const path = "/topics/mail/schedules/odd";
    assertEquals(await world.refusal(`POST ${path}/run`, {}), "404 no_such_schedule");
    assertEquals(
      await world.refusal(`PUT ${path}`, { cron: "0 0 */2 7 1" }),
      "400 invalid_argument",
    );
    const { schedule } = await world.ok(`PUT ${path}`, { cron: "0 0 */2 7 +1", text: "x" });
    const run = (request_id?: string) => world.ok(`POST ${path}/run`, { request_id });
    const first = await run("a");
    assertEquals(await run("a"), first);
    assertEquals((await run()).address === first.address, false);
    const [job] = await world.take();
    assertEquals([job.message, job.headers["trilog-manual"]], ["x", "true"]);
    assertEquals(await world.ok(`GET ${path}`), { schedule });
  }));

Deno.test("a schedule is set, sends jobs, and is deleted", () =>
  RestWorld.run({}, async (world) => {
    const path = "/topics/mail/schedules/often";
    assertEquals(await world.refusal(`GET ${path}`), "404 no_such_schedule");
    assertEquals(await world.refusal(`PUT ${path}`, { cron: "never" }), "400 invalid_argument");
    const definition = { cron: "* * * * *", zone: "Europe/Berlin", priority: "low", key: "k" };
    const { schedule } = await world.ok(`PUT ${path}`, { ...definition, json: { a: 1 } });
    assertEquals(schedule, { ...schedule, ...definition, message: '{"a":1}', last_at: null });
    assertEquals(await world.ok("GET /topics/mail/schedules"), { schedules: [schedule] });
    await world.sleep(60_000);
    assertEquals((await world.take())[0].message, '{"a":1}');
    assertEquals((await world.ok(`GET ${path}`)).schedule.last_at, schedule.next_at);
    await world.ok(`DELETE ${path}`);
    assertEquals(await world.refusal(`DELETE ${path}`), "404 no_such_schedule");
  }));

Deno.test("a topic is created as a queue of jobs, and its settings are changed", () =>
  RestWorld.run({}, async (world) => {
    await world.ok("POST /topics", { name: "jobs", until_done: true, retention_seconds: 86_400 });
    const topic = await world.ok("GET /topics/jobs");
    assert(topic.until_done && topic.retention_seconds === 86_400);
    const changes = { number_of_partitions: 2, until_done: false, retention_bytes: 2 ** 30 };
    assertEquals(await world.ok("PATCH /topics/jobs", changes), { ...topic, ...changes });
    assertEquals(await world.refusal("GET /topics/nothing"), "404 no_such_topic");
    assertEquals(await world.refusal("PATCH /topics/nothing", {}), "404 no_such_topic");
  }));

Deno.test("the responses of the other routes match their declarations", () =>
  RestWorld.run({}, async (world) => {
    const topic = "mail";
    const { producer_id } = await world.ok("POST /producer/register", { topic });
    const { consumer_id } = await world.ok("POST /consumer/register", { topic });
    await world.ok("POST /producer/produce", { topic, producer_id, message: "m" });
    assertEquals((await world.ok("GET /size", { topic, consumer_id })).size, 1);
    for (const message of ["m", null]) {
      const response = await world.ok("POST /consumer/consume", { topic, consumer_id });
      assertEquals(response.message, message);
    }
    for (const path of ["", "topics", "brokers", "managers", "health", "health/live"]) {
      await world.ok(`GET /${path}`);
    }
  }));

Deno.test("a schedule with an interval is paused and resumed", () =>
  RestWorld.run({}, async (world) => {
    const path = `/topics/mail/schedules/${encodeURIComponent("user:a@b")}`;
    const stateAfter = async (request: string, body = {}) => {
      const { schedule } = await world.ok(request, body);
      return [schedule.name, schedule.every_seconds, schedule.paused, schedule.next_at === null];
    };
    assertEquals(await world.refusal(`POST ${path}/pause`, {}), "404 no_such_schedule");
    assertEquals(await stateAfter(`PUT ${path}`, { every_seconds: 90 }), [
      "user:a@b",
      90,
      false,
      false,
    ]);
    assertEquals(await stateAfter(`POST ${path}/pause`), ["user:a@b", 90, true, true]);
    assertEquals(await stateAfter(`POST ${path}/resume`), ["user:a@b", 90, false, false]);
  }));
