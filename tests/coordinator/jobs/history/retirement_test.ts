/** These tests check what a rerun does with a dead original, and with the id of that job. */

import { assertEquals, assertMatch } from "@std/assert";
import { sleep } from "../../../../lib/base/time/clock.ts";
import { formatJobAddress } from "../../../../lib/protocol/jobs/job_address.ts";
import { rerunJobs } from "../../../../lib/client/rerun/bulk_rerun.ts";
import { rerunJob } from "../../../../lib/client/rerun/rerun_job.ts";
import { failure, smallScenario } from "../results/scenario.ts";

const DEAD = { state: "dead" };
const listed = (groups) => groups.map(({ reason, addresses }) => `${reason} ${addresses}`).sort();

/** Only reruns succeed. `before` runs at the start of every attempt. */
function shop(client, options = {}, before = (_job) => {}) {
  const queue = client.queue("q", { history: true, steps: true, retries: 0, ...options });
  const charged = [];
  const worker = queue.process(async (job) => {
    await before(job);
    if (!job.id?.includes("~rerun-")) throw new Error("down");
    return charged.push(job.data);
  }, { onError() {} });
  const kill = async (data, options = { id: data }) => {
    const job = await queue.add(data, options);
    await job.result().catch(() => {});
    return job;
  };
  const holdNoIds = async () => {
    await Promise.all([worker.ready, queue.counts()]);
    await client.alterTopic("q", { holdIds: false });
    await sleep(client.clock, 5_000);
  };
  return { queue, charged, kill, holdNoIds, [Symbol.asyncDispose]: () => worker.stop() };
}

function beforeRetirement(client, intervene) {
  const value = async (...request) => {
    if (request[2].name === "groups.retire_jobs") await intervene();
    return await client.partitionRequest(...request);
  };
  return Object.create(client, { partitionRequest: { value } });
}

/** Returns a client whose reruns leave their originals dead. */
function sparing(client) {
  const value = (...request) =>
    request[2].name === "groups.retire_jobs"
      ? Promise.resolve({ outcomes: ["changed"] })
      : client.partitionRequest(...request);
  return Object.create(client, { partitionRequest: { value } });
}

Deno.test("no repetition of a repair runs a job again, and a reused id runs its newest input", () =>
  smallScenario(async ({ client, wait }) => {
    await using app = shop(client);
    const { queue, charged, kill } = app;
    await app.holdNoIds();
    await kill("old", { id: "a", uniqueForMs: 1_000 });
    await wait(3_000);
    await kill("no id", {});
    await kill("new", { id: "a" });
    const { added, retired, leftOut } = await rerunJobs(client, "q", DEAD, {}, 600);
    assertEquals([added, retired, ...listed(leftOut)], [2, 2, "same_id q/0/0"]);
    await wait(1_000);
    for (const state of ["dead", "cancelled"]) {
      assertEquals((await queue.rerun({ state })).added, 0);
    }
    await failure(queue.rerun({ id: "a", ...DEAD }), "no_such_job", "it is done");
    assertEquals(charged, ["no id", "new"]);
  }));

for (const id of ["a", "é".repeat(256)]) {
  Deno.test(`an id of length ${id.length} leads to its newest rerun, until it is used again`, () =>
    smallScenario(async ({ client, wait }) => {
      const options = { partitions: 3, history: false, keepResultsMs: 5_000 };
      await using app = shop(client, options, async (job) => {
        if (job.id.endsWith("-first")) throw new Error("still down");
        if (job.id !== id) await job.waitFor("paid");
      });
      const { queue } = app;
      await app.kill(id);
      const rerun = (tag) => queue.rerun({ id, ...DEAD }, { tag });
      await (await rerun("first")).result().catch(() => {});
      const { address } = await rerun("second");
      assertEquals((await rerun("second")).address, address);
      for (const _ of ["cancelled", "forgotten"]) {
        const job = queue.job({ id });
        const found = [await job.status(), await job.history(), await queue.get({ id })];
        assertEquals(found.map((one) => one.address), [address, address, address]);
        await wait(8_000);
      }
      await queue.job({ id }).signal("paid");
      assertEquals(await queue.job({ id }).result(), 1);
      await queue.cancel({ id }, { freeFinishedId: true });
      await queue.cancel((await app.kill(id)).address);
      assertEquals((await queue.job({ id }).status()).state, "cancelled");
    }));
}

for (const options of [{}, { history: false }]) {
  Deno.test(`a repeated tag cancels only an unchanged original, with ${JSON.stringify(options)}`, () =>
    smallScenario(async ({ client, wait }) => {
      await using app = shop(client, options);
      const { queue } = app;
      for (const id of ["a", "b", "c"]) await app.kill(id);
      const failing = beforeRetirement(client, () => Promise.reject(new Error("interrupted")));
      await failure(rerunJobs(failing, "q", DEAD, { tag: "t" }), "internal", "with the tag t");
      await queue.retry("q/0/2");
      await wait(1_000);
      assertEquals((await rerunJob(client, "q", "q/0/0", { tag: "t" })).retired, 1);
      assertEquals((await rerunJob(client, "q", "q/0/2", { tag: "t" })).retired, 0);
      const { added, existing, retired, stillDead } = await queue.rerun(DEAD, { tag: "t" });
      assertEquals([added, existing, retired, ...listed(stillDead)], [0, 2, 1, "changed q/0/2"]);
      assertEquals(app.charged, ["a", "b", "c"]);
      const { address } = await app.kill("d");
      const racing = beforeRetirement(client, () => queue.retry(address).then(() => wait(500)));
      assertEquals(listed((await rerunJob(racing, "q", address)).stillDead), [
        `changed ${address}`,
      ]);
    }));
}

Deno.test("a retry by a filter skips an original that stays dead, unless its rerun is cancelled", () =>
  smallScenario(async ({ client, wait, printed }) => {
    const ran = [];
    await using app = shop(client, { partitions: 3 }, ({ id, data }) => {
      ran.push(data);
      if (id?.endsWith("-dies")) throw new Error("still down");
    });
    const { queue } = app;
    await app.holdNoIds();
    const repeat = async (tag, ...job) => {
      const original = await app.kill(...job);
      const rerun = await rerunJob(sparing(client), "q", original.address, { tag });
      await wait(3_000);
      return [original.address, formatJobAddress(rerun)];
    };
    const [done] = await repeat("t", "done");
    await repeat("t", "no id", {});
    await repeat("dies", "both dead");
    await queue.cancel((await repeat("dies", "cancelled"))[1]);
    await repeat("t", "old", { id: "a", uniqueForMs: 1_000 });
    await app.kill("reused id", { id: "a" });
    ran.length = 0;
    assertEquals(await queue.retry({ error: "down" }), 3);
    assertMatch(printed.at(-1), / 4 dead jobs were not retried, because reruns .* already exist/);
    await wait(1_000);
    assertEquals(ran.sort(), ["both dead", "cancelled", "reused id"]);
    assertEquals((await client.jobs("q").change("retry", done, {}, DEAD)).count, 0);
    assertEquals(await queue.retry(done), 1);
  }));

const REPAIRS = [
  (client) => rerunJobs(client, "q", DEAD),
  (client) => rerunJob(client, "q", { id: "a" }, {}, DEAD),
  (client, { address }) => rerunJob(client, "q", address, {}, DEAD),
];

for (const history of [true, false, { inputs: false }]) {
  Deno.test(`no repair repeats an original that stays dead, with history ${JSON.stringify(history)}`, () =>
    smallScenario(async ({ client, wait }) => {
      await using app = shop(client, { history, partitions: 3 }, (job) => {
        if (job.id.endsWith("-early")) throw new Error("still down");
      });
      const { queue } = app;
      const original = await app.kill("a");
      const rerun = await rerunJob(sparing(client), "q", original.address, { tag: "early" });
      const early = queue.job(formatJobAddress(rerun));
      await wait(1_000);
      assertEquals((await rerunJob(client, "q", { id: "a" }, {}, DEAD)).retired, 1);
      assertEquals((await early.status()).state, "cancelled");
      for (const repair of [...REPAIRS, ...REPAIRS]) {
        await repair(client, original).catch(({ code }) => assertEquals(code, "no_such_job"));
        await wait(1_000);
      }
      assertEquals(app.charged, ["a"]);
      await failure(queue.job({ id: "a" }).signal("late"), "job_finished");
    }));
}

Deno.test("a dead rerun gets the signals for its id, and neither its tag nor a clean-up repeats it", () =>
  smallScenario(async ({ client, wait }) => {
    const queue = client.queue("q", { history: true, steps: true, retries: 0 });
    const handle = ({ id }) => id.endsWith("-t") ? Promise.reject("down") : 1;
    const worker = queue.process(handle, { onError() {} });
    await (await queue.add(1, { id: "a" })).result();
    const rerun = await queue.rerun({ id: "a" }, { tag: "t" });
    await wait(1_000);
    await queue.job({ id: "a" }).signal("paid");
    assertEquals((await rerun.timeline()).signals.length, 1);
    assertEquals((await queue.rerun(DEAD, { tag: "t" })).existing, 1);
    assertEquals((await rerunJob(client, "q", rerun.address, { tag: "t" })).stillDead, []);
    await (await queue.rerun("q/0/0")).result();
    const { added, leftOut } = await queue.rerun(DEAD);
    assertEquals([added, ...listed(leftOut)], [0, "same_id q/0/1"]);
    await worker.stop();
  }));

Deno.test("an original without its dead letter is cancelled, and one in the history runs again once", () =>
  smallScenario(async ({ client, wait }) => {
    await using app = shop(client, { deadLetters: "letters", keepDeadMs: 0 });
    await app.kill("small");
    await wait(3_000);
    await client.deleteTopic("letters", { acceptLoss: true });
    await app.kill("stuck");
    const { added, stillDead } = await app.queue.rerun(DEAD);
    assertEquals([added, ...listed(stillDead)], [2]);
    assertEquals((await app.queue.rerun(DEAD)).added, 0);
  }));
