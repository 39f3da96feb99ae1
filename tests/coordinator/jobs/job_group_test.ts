/** These tests use `client.jobs` against a whole cluster on virtual time. */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { workLines } from "../../../lib/cli/group/work_view.ts";
import { jobLines, jobRow, jobTable } from "../../../lib/cli/job/job_view.ts";
import { type JobListOptions, PermanentError, TrilogError } from "../../../lib/client/mod.ts";
import { describeWork, jobCountsOf } from "../../../lib/client/jobs/work_groups.ts";
import { restoreJobsMethod } from "../../../lib/protocol/mod.ts";
import { World } from "../../support/backup_world.ts";

const HOUR_MS = 3_600_000;

async function start(partitions = 1) {
  const world = await World.start(1);
  await world.createTopic("mail", { partitions });
  const jobs = world.client.jobs("senders");
  await world.settle(jobs.configure({ topics: ["mail"] }));
  const enqueue = async (...request: [value: unknown, options?: object]) =>
    (await world.settle(world.client.enqueue("mail", ...request))).address;
  const values = async (options: JobListOptions = {}) =>
    (await world.settle(jobs.list(options))).jobs.map(({ value }) => textOf(value!));
  return { world, jobs, enqueue, values };
}

/** Runs a worker for two seconds. It rejects jobs that start with "bad", and returns all values. */
async function work(world: World, group = "senders"): Promise<string[]> {
  const seen: string[] = [];
  const worker = world.client.process("mail", { group }, ({ value }) => {
    seen.push(textOf(value!));
    if (seen.at(-1)!.startsWith("bad")) throw new PermanentError(`Cannot send ${seen.at(-1)}`);
  });
  await world.cluster.run(2_000);
  await world.settle(worker.stop());
  return seen;
}

async function refusal(world: World, call: Promise<unknown>): Promise<string> {
  return (await assertRejects(() => world.settle(call), TrilogError)).code;
}

Deno.test("client.jobs: dead-lettered jobs are found by their error, and retried for one group only", async () => {
  const { world, jobs, enqueue, values } = await start();
  await world.createTopic("dead");
  await world.settle(jobs.configure({ deadLetters: "dead" }));
  for (const value of ["good", "bad Timeout", "bad \x1b[2Jaddress"]) await enqueue(value);
  await work(world);
  await work(world, "others");
  assertEquals(await values({ state: "dead", error: "TIMEOUT" }), ["bad Timeout"]);
  const job = (await world.settle(jobs.get("mail/0/2")))!;
  assertEquals([job.state, job.isDeadLettered, job.attempts], ["dead", true, 1]);
  assertStringIncludes(job.errors[0].stack!, "job_group_test.ts");
  const shown = [...jobLines(job), ...jobTable([jobRow(job, job.diedAtMs!)], Infinity)].join("\n");
  assert(shown.includes("Cannot send bad") && !shown.includes("\x1b"), shown);
  assertEquals(await world.settle(jobs.retry({ error: "timeout" })), 1);
  assertEquals([await work(world), await work(world, "others")], [["bad Timeout"], []]);
  assertEquals((await world.values("dead")).filter((value) => value === "bad Timeout").length, 2);
  assertEquals(await world.settle(jobs.cancel({ state: "dead" })), 2);
  const { dead, completed, cancelled, failedAttempts } = await world.settle(jobs.counts());
  assertEquals([dead, completed, cancelled, failedAttempts], [0, 1, 2, 3]);
});

Deno.test("client.jobs: a job can be found, cancelled or run early as soon as it is enqueued", async () => {
  const { world, jobs, enqueue } = await start(2);
  await world.cluster.run(3_000);
  const first = await enqueue("first", { id: "a", delayMs: HOUR_MS, priority: "high" });
  const { address, id, state, priority } = (await world.settle(jobs.get({ id: "a" })))!;
  assertEquals([address, id, state, priority], [first, "a", "delayed", "high"]);
  await enqueue("unwanted", { id: "b" });
  assertEquals(await world.settle(jobs.cancel({ id: "b" })), 1);
  assertEquals(await world.settle(jobs.cancel({ id: "b" })), 0);
  await enqueue("wanted", { id: "b" });
  assertEquals(await world.settle(jobs.retry({ topic: "mail" })), 0, "only dead jobs by default");
  assertEquals(await work(world), ["wanted"]);
  assertEquals(await world.settle(jobs.retry(first)), 1);
  assertEquals(await work(world), ["first"]);
  for (const missing of [first, "mail/0/99", "mail/7/0", "other/0/0", { id: "c" }]) {
    assertEquals(await world.settle(jobs.get(missing)), null);
  }
});

Deno.test("client.jobs: pages and bulk actions cover each job once, across partitions", async () => {
  const { world, jobs } = await start(3);
  const producer = world.client.producer();
  const sent = Array.from(
    { length: 6_000 },
    (_, at) => producer.send("mail", { value: `${at}`, partition: at % 3 }),
  );
  await world.settle(Promise.all(sent));
  const seen = new Set<string>();
  for (let after: string | undefined, pages = 1;; pages += 1) {
    const page = await world.settle(jobs.list({ state: "ready", after, limit: 1_000 }));
    for (const { address, value } of page.jobs) {
      const at = Number(textOf(value!));
      assertEquals(address, `mail/${at % 3}/${Math.floor(at / 3)}`);
      seen.add(address);
    }
    assertEquals([seen.size, page.next === null], [pages * 1_000, pages === 6]);
    if (page.next === null) break;
    after = page.next;
  }
  assertEquals(await world.settle(jobs.cancel({ state: "ready" })), 6_000);
  assertEquals(await world.settle(jobs.list()), { jobs: [], next: null });
});

Deno.test("client.jobs: cancelling aborts a running job, except in an ordered group", async () => {
  for (const ordered of [false, true]) {
    const { world, jobs, enqueue, values } = await start();
    const address = await enqueue("slow", { key: "k" });
    const signals: AbortSignal[] = [];
    world.client.process("mail", { group: "senders", ordered, leaseMs: 1_000 }, ({ signal }) => {
      signals.push(signal);
      return new Promise((resolve) => signal.addEventListener("abort", resolve));
    });
    await world.cluster.until("the job runs", () => signals.length > 0);
    if (ordered) {
      await enqueue("next", { key: "k" });
      assertEquals(await values({ state: "blocked" }), ["next"]);
      assertEquals(await refusal(world, jobs.cancel(address)), "invalid_argument");
      assertEquals(await world.settle(jobs.cancel({ topic: "mail" })), 1);
    } else assertEquals(await world.settle(jobs.cancel(address)), 1);
    await world.cluster.run(3_000);
    assertEquals([signals.map(({ aborted }) => aborted), await values()], [
      [!ordered],
      ordered ? ["slow"] : [],
    ]);
  }
});

Deno.test("client.jobs: mistakes are refused before they change anything", async () => {
  const { world, jobs, enqueue, values } = await start();
  await enqueue("kept");
  const filters = [{}, { id: undefined }, { stat: "dead", topic: "mail" }, { error: "" }, {
    id: "a",
    topic: "mail",
  }, "mail/0"];
  for (const filter of filters) {
    assertEquals(await refusal(world, jobs.cancel(filter as string)), "invalid_argument");
  }
  assertEquals(await refusal(world, jobs.retry({ state: "ready" })), "invalid_argument");
  assertEquals(await refusal(world, jobs.list({ limit: 1_001 })), "invalid_argument");
  assertEquals(await refusal(world, jobs.configure({ concurrency: -1 })), "invalid_argument");
  assertEquals(await refusal(world, world.client.jobs("typo").pause()), "no_such_group");
  assertEquals(
    await refusal(world, world.client.jobs("new").configure({ topics: ["typo"] })),
    "no_such_topic",
  );
  assertEquals((await world.settle(world.client.jobGroups())).map(({ group }) => group), [
    "senders",
  ]);
  assertEquals(await values(), ["kept"]);
});

Deno.test("client.jobs: a backup keeps errors, limits and the pause, or warns that it omits them", async () => {
  const { world, jobs, enqueue } = await start();
  await enqueue("bad");
  await work(world);
  await world.settle(
    jobs.configure({ concurrency: 4, rate: { limit: 5, periodMs: 9 }, timeoutMs: 70 }),
  );
  await world.settle(jobs.pause());
  const restored = await World.restored(await world.backUp());
  const copy = restored.client.jobs("senders");
  assertEquals(await restored.settle(copy.list()), await world.settle(jobs.list()));
  assertEquals((await restored.settle(copy.describe())).isPaused, true);
  await restored.settle(copy.resume());
  const { concurrency, rate, timeoutMs } = (await restored.settle(copy.describe())).settings;
  assertEquals([concurrency, rate, timeoutMs], [4, { limit: 5, periodMs: 9 }, 70]);
});

Deno.test("group describe counts the delayed jobs that no worker has read", async () => {
  const { world, enqueue } = await start();
  await world.cluster.run(3_000);
  for (const delayMs of [0, HOUR_MS, 0, 15_000, HOUR_MS, 0]) await enqueue("job", { delayMs });
  for (const delayed of [3, 2]) {
    const counts = await world.settle(jobCountsOf(world.client, "senders"));
    const described = (await world.settle(describeWork(world.client, "senders")))!;
    assertEquals([described.lanes[0].open, described.lanes[0].delayed], [6, delayed]);
    const lines = workLines(described, 0, counts);
    assert(
      lines.some((line) =>
        new RegExp(`^jobs: ${6 - delayed} ready.*, ${delayed} delayed`).test(line)
      ),
    );
    assertEquals(lines.at(-1)!.split(/ +/), ["mail", "0", "6", "0", `${delayed}`, "0", "0", "6"]);
    // The simulated clocks of the managers and the brokers differ by up to ten seconds.
    await world.cluster.run(26_000);
  }
});

Deno.test("client.jobs: a page of large jobs ends early, and a deleted topic's jobs disappear", async () => {
  const { world, jobs, enqueue } = await start();
  for (let at = 0; at < 12; at += 1) await enqueue(new Uint8Array(1_000_000).fill(at));
  const seen: number[] = [];
  let after: string | undefined;
  while (true) {
    const page = await world.settle(jobs.list({ after }));
    assert(page.jobs.length < 12);
    seen.push(...page.jobs.map(({ value }) => value![0]));
    if (page.next === null) break;
    after = page.next;
  }
  assertEquals(seen, Array.from({ length: 12 }, (_, at) => at));
  await world.settle(world.client.deleteTopic("mail", { acceptLoss: true }));
  const stale = await world.settle(jobs.list({ after: "mail/0/10" }));
  assertEquals(stale.jobs.filter(({ value }) => value !== null), []);
  await world.createTopic("mail");
  await enqueue("new");
  await world.settle(jobs.configure({ topics: ["mail"] }));
  const { jobs: listed } = await world.settle(jobs.list());
  assertEquals(listed.map(({ address, value }) => [address, textOf(value!)]), [[
    "mail/0/0",
    "new",
  ]]);
});

Deno.test("client.jobs: the jobs of an added partition are found without a worker", async () => {
  const { world, jobs, values } = await start();
  const growAndSend = async (partition: number) => {
    await world.settle(
      world.client.alterTopic("mail", { partitions: partition + 1, acceptLoss: true }),
    );
    await world.settle(world.client.producer().send("mail", { value: "new", partition }));
  };
  await growAndSend(1);
  assertEquals(await world.settle(jobs.cancel("mail/1/0")), 1);
  await growAndSend(2);
  await world.cluster.run(15_000);
  assertEquals([await values(), (await world.settle(jobs.counts())).ready], [["new"], 1]);
});

Deno.test("client.jobs: a slow restore is not overtaken by the search for added partitions", async () => {
  const { world, jobs } = await start(2);
  await world.settle(world.client.producer().send("mail", { value: "bad", partition: 1 }));
  await work(world);
  const file = await world.backUp();
  const target = await World.start(2);
  const { client, done } = target.startRestore(file);
  const send = client.partitionRequest.bind(client);
  client.partitionRequest = async (...request) => {
    if (request[2].name === restoreJobsMethod.name) await sleep(client.clock, 10_000);
    return await send(...request);
  };
  await target.settle(done);
  const restored = await target.settle(target.client.jobs("senders").list());
  assertEquals(restored, await world.settle(jobs.list({ state: "dead" })));
});
