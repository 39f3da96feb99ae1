/**
 * These tests try situations in which other job systems have failed their users. A comment before
 * each test names the public reports.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { PermanentError } from "../../../lib/client/mod.ts";
import { failure, scenario } from "../jobs/results/scenario.ts";
import { checked, untilState } from "./observations.ts";

const QUIET = { onError() {} };
const stopAll = (workers) => Promise.all(workers.map((worker) => worker.stop()));

/** Starts a worker in a process of its own. Its handler also gets a function that kills it. */
function killableWorker(world, name, handler) {
  const { client, process } = world.newProgram();
  const die = () => new Promise(() => process.kill());
  client.queue(name).process((job) => handler(job, die), QUIET);
}

// celery/celery 4333, 3885 and 4150
Deno.test("the outcomes of no child, one child or many are a list in the order of the call", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { steps: true, partitions: 3 });
    const worker = queue.process(async (job) => {
      if (!Array.isArray(job.data)) return await wait(job.data).then(() => job.data);
      const ended = await job.children("all", job.data.map((item) => queue.child(item)));
      return ended.map(({ result }) => result);
    }, { concurrency: 10 });
    const tree = [[], [1], [300, 200, 100, 0], [[[]]]];
    assertEquals(await (await queue.add(tree)).result(), tree);
    await worker.stop();
  }));

// celery/celery 6029 and 9674, taskforcesh/bullmq 3235 and 1333
Deno.test("a nested failure reaches the root, and only a new name creates a dead child again", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", { steps: true, retries: 0 });
    let isBroken = true;
    const worker = queue.process(async (job) => {
      if (job.data === "leaf") return assert(!isBroken, "the leaf broke");
      const below = () => [queue.child(job.data === "root" ? "middle" : "leaf")];
      const [first] = checked(await job.children("first", below(), { repairable: false }));
      if (job.data === "middle" && first.state !== "done") throw new PermanentError(first.error);
      if (job.data === "middle") return;
      await job.waitFor("repaired");
      return [first, ...await job.children("second", below())].map((one) => [one.state, one.error]);
    }, QUIET);
    const root = await queue.add("root");
    await failure(root.result({ timeoutMs: 2_000 }), "deadline_exceeded");
    isBroken = false;
    assertEquals(await queue.retry({ state: "dead" }, { skipReported: false }), 2);
    await root.signal("repaired");
    assertEquals(await root.result(), [["dead", "the leaf broke"], ["done", null]]);
    await worker.stop();
  }));

// celery/celery 3317, taskforcesh/bullmq 3122 and 3362
Deno.test("a parent resumes after one child has timed out and another has killed its workers", () =>
  scenario(async ({ world, client, wait }) => {
    const settings = { steps: true, retries: 1, backoffMs: 10, leaseMs: 1_000 };
    const parents = client.queue("parents", settings);
    const slow = client.queue("slow", { ...settings, timeoutMs: 500 });
    const fatal = client.queue("fatal", settings);
    await fatal.counts();
    for (const _ of [1, 2]) killableWorker(world, "fatal", (_, die) => die());
    const workers = [
      parents.process((job) =>
        job.children("all", [slow.child(1), fatal.child(1)], { repairable: false }).then(checked)
      ),
      slow.process(() => wait(2_000), { ...QUIET, concurrency: 2 }),
    ];
    const ended = await (await parents.add(1)).result();
    assertEquals(ended.map(({ state }) => state), ["dead", "dead"]);
    assertMatch(ended[0].error, /timeout|timed out/);
    assertMatch(ended[1].error, /lease/);
    await stopAll(workers);
  }));

// taskforcesh/bullmq 1793, 2554 and 1099
Deno.test("a duplicate parent creates no children, and a child's used id leaves no parent waiting", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", { steps: true });
    let runs = 0;
    const worker = queue.process(async (job) => {
      if (job.data === "child") return runs += 1;
      return (await job.children("all", [queue.child("child", { id: "same" })]))[0].result;
    });
    const results = [];
    for (const id of ["a", "a", "b"]) results.push(await (await queue.add(0, { id })).result());
    assertEquals([results, runs], [[1, 1, 2], 2]);
    await worker.stop();
  }));

// taskforcesh/bullmq 1899 and 673, inngest/inngest 2423
Deno.test("a parent and its children do not wait behind a backlog of other parents", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { steps: true });
    const parents = await queue.addMany(Array.from({ length: 100 }, () => ({ data: "parent" })));
    const begun = new Set();
    const worker = queue.process(async (job) => {
      await wait(50);
      if (job.data === "child") return;
      begun.add(job.address);
      await job.children("all", [queue.child("child")]);
      return begun.size;
    });
    const begunAtEnd = await parents[0].result();
    assert(begunAtEnd < 20, `${begunAtEnd} parents had begun`);
    await worker.stop();
  }));

// inngest/inngest 1433
Deno.test("a signal finds a job by the header of a plain producer, at once and behind a backlog", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", { steps: true });
    await queue.addMany(Array.from({ length: 300 }, () => ({ data: 0 })));
    const producer = client.producer();
    await producer.send("q", { value: "1", headers: [{ key: "trilog-id", value: "order" }] });
    const order = queue.job({ id: "order" });
    assertEquals(await order.signal("approved", "ann"), true);
    const worker = queue.process((job) => job.data && job.waitFor("approved", { timeoutMs: 1 }));
    assertEquals(await order.result(), { name: "approved", value: "ann" });
    await stopAll([worker, producer]);
  }));

// inngest/inngest 4897
Deno.test("parallel branches run each step once, even if one branch waits", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { steps: true, retries: 0 });
    const runs = [];
    const worker = queue.process(async (job) => {
      const step = (name, ms) => job.step(name, () => (runs.push(name), wait(ms)));
      await Promise.all([
        step("a", 100).then(() => job.sleep("pause", 100)).then(() => step("b", 100)),
        step("c", 3_000).then(() => wait(50)).then(() => step("d", 100)),
        Promise.race([step("e", 10), step("f", 1_000)]).then(() => step("g", 10)),
      ]);
    });
    await (await queue.add(1)).result();
    assertEquals(runs.sort().join(""), "abcdefg");
    await worker.stop();
  }));

// inngest/inngest 370
Deno.test("a step whose error was caught does not run again after a wait", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", { steps: true });
    const runs = [];
    const worker = queue.process(async (job) => {
      const fail = (name) => Promise.reject(runs.push(name));
      await job.step("outside", () => fail("outside"), { retries: 0 }).catch(() => {});
      await job.step("inside", () => fail("inside").catch(() => "declined"));
      await job.sleep("pause", 100);
    });
    await (await queue.add(1)).result();
    assertEquals(runs, ["outside", "inside"]);
    await worker.stop();
  }));

// dbos-inc/dbos-transact-ts 903
Deno.test("a wait keeps its deadline and its signal when a deployment puts another wait before it", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", { steps: true });
    const old = queue.process((job) => job.waitFor("answer", { timeoutMs: 2_000 }));
    const jobs = await queue.addMany([{ data: "timed out" }, { data: "answered" }]);
    for (const job of jobs) await untilState(job, "suspended");
    await old.stop();
    await untilState(jobs[1], "ready");
    await jobs[1].signal("answer", 7);
    const worker = queue.process(async (job) => {
      job.waive("answer");
      await job.sleep("inserted", 10);
      return await job.waitFor("answer", { timeoutMs: 1_000_000 });
    });
    assertEquals(await Promise.all(jobs.map((job) => job.result({ timeoutMs: 1_000 }))), [
      null,
      { name: "answer", value: 7 },
    ]);
    await worker.stop();
  }));

// dbos-inc/dbos-transact-ts 1205
Deno.test("of two workers that run one job, the stale one cannot consume its signal", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { steps: true, timeoutMs: 1_000, backoffMs: 3_000 });
    const answers = [];
    const worker = queue.process(async (job) => {
      if (job.attempt === 1) await wait(2_000);
      const answer = await job.waitFor("go", { timeoutMs: 0 }).catch(({ code }) => code);
      answers.push(answer);
      return answer;
    }, { ...QUIET, concurrency: 2 });
    const job = await queue.add(1);
    await job.signal("go", 7);
    assertEquals(answers.length, 0);
    const result = await job.result();
    assertEquals(answers, [{ name: "go", value: 7 }]);
    assertEquals([result, (await job.status()).attempts], [answers[0], 2]);
    await worker.stop();
  }));

// dbos-inc/dbos-transact-py 805 and 260
Deno.test("a job whose workers die between steps and among retries frees a queue's only slot", () =>
  scenario(async ({ world, client }) => {
    const settings = { steps: true, concurrency: 1, leaseMs: 1_000, backoffMs: 10, retries: 3 };
    const queue = client.queue("q", settings);
    const job = await queue.add("first");
    const runs = [];
    const handler = async (job, die) => {
      if (job.data === "second") return;
      await job.step("a", () => runs.push("a"));
      if (job.attempt === 1) await die();
      await job.step("b", () => {
        runs.push(`b${job.attempt}`);
        return job.attempt === 3 ? die() : assert(job.attempt === 4);
      });
      await job.waitFor("go");
    };
    for (const _ of [1, 2, 3]) killableWorker(world, "q", handler);
    await untilState(job, "suspended");
    await (await queue.add("second")).result();
    assertEquals(runs, ["a", "b2", "b3", "b4"]);
  }));
