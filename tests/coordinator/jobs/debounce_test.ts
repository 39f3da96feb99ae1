/** These tests check which jobs of a debounced queue run, when they run, and how the others end. */

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { FOURTH_LEVEL } from "../../../lib/base/stored_levels.ts";
import { KeyLocks } from "../../../lib/coordinator/jobs/dispatch/key_locks.ts";
import { maySupersede } from "../../../lib/coordinator/jobs/superseding.ts";
import { decodeChanges, encodeChanges } from "../../../lib/coordinator/jobs/table/changes.ts";
import { WorkTable } from "../../../lib/coordinator/jobs/table/work_table.ts";
import { alterTopicMethod, jobCountsMethod, jobStatusMethod } from "../../../lib/protocol/mod.ts";
import { resultFields, statusFields } from "../../../lib/gateways/http/routes/job_fields.ts";
import { resultLines, statusObject } from "../../../lib/cli/job/job_view.ts";
import { callCoordinatorOf } from "../../../lib/client/connection/coordinators.ts";
import { World } from "../../support/backup_world.ts";
import { failure, scenario } from "./results/scenario.ts";
import { ask, filled, TAKE } from "./work_world.ts";

const QUIET = { onError() {} };
const debounce = { quietMs: 5_000, longestMs: 20_000 };
const ONCE_MORE = { quietMs: 0, longestMs: 60_000 };
const edits = (count: number, key = "doc") =>
  Array.from({ length: count }, (_, data) => ({ data, key }));

async function onOneServer(test) {
  const world = await World.start(1, { managers: 1, brokers: 1 });
  const { client } = world;
  await world.settle(test({ world, client, wait: (ms) => sleep(client.clock, ms) }));
}

/** Starts a worker that records the data of its jobs, and the time at which each has started. */
function record(client, queue, handle = (_) => {}, options = {}) {
  const [ran, times] = [[], []];
  const worker = queue.process(async (job) => {
    ran.push(job.data);
    times.push(client.clock.monotonicMs());
    await handle(job);
    return job.data;
  }, { ...QUIET, ...options });
  return { ran, times, worker };
}

Deno.test("the last job of each key runs after the quiet time, and the others name their successors", () =>
  onOneServer(async ({ world, client, wait }) => {
    await world.createTopic("outcomes");
    const queue = client.queue("q", { debounce, partitions: 3, steps: true, outcomes: "outcomes" });
    const { ran, times, worker } = record(client, queue);
    const jobs = [];
    for (let edit = 0; edit < 5; edit += 1) {
      await wait(1_000);
      // The queue refuses the option, but any producer can write its header.
      const headers = { "trilog-priority": edit ? "low" : "high" };
      jobs.push(await queue.add(`a${edit}`, { key: "a", headers }));
      await queue.addMany(["b", "c", "d"].map((key) => ({ data: `${key}${edit}`, key })));
    }
    const lastMs = client.clock.monotonicMs();
    await queue.addMany([{ data: "keyless" }, { data: "keyless" }]);
    await wait(8_000);
    assertEquals(ran.toSorted(), ["a4", "b4", "c4", "d4", "keyless", "keyless"]);
    assert(times[1] < lastMs + 1_000 && times[2] > lastMs + 4_900, `${times} after ${lastMs}`);
    const { cancelled, superseded, completed } = await queue.counts();
    assertEquals([cancelled, superseded, completed], [16, 16, 6]);

    const [{ address }, { address: successor }] = jobs;
    const error = await failure(jobs[0].result(), "job_failed", `superseded by job ${successor}`);
    const expected = { state: "cancelled", superseded: true, successor };
    const listed = (await queue.results()).results.find((one) => one.address === address);
    const outcome = (await world.values("outcomes")).map((text) =>
      JSON.parse(text.slice(text.indexOf("{")))
    )
      .find((one) => one.address === address);
    const { job } = await client.jobs("q").statusReader(address).read();
    const stored = (await client.jobs("q").listedResults({ state: "cancelled" })).results
      .find(({ partition, offset }) => partition === job.partition && offset === job.offset);
    const views = [error, await jobs[0].status(), listed, outcome, statusFields(job)];
    for (const view of [...views, resultFields(stored), statusObject(job)]) {
      const { state, superseded, successor } = view;
      assertEquals({ state, superseded, successor }, expected);
    }
    assertMatch(resultLines(job).join("\n"), RegExp(`superseded it\nsuccessor ${successor}`));
    assert(!("superseded" in await jobs[4].status()));

    // A released client decodes the responses that it gets, and sees plain cancellations.
    const asReleased = ({ answer }, value) =>
      answer.decode(answer.encode(value, FOURTH_LEVEL), "response", FOURTH_LEVEL);
    assertEquals(asReleased(jobStatusMethod, { job, keepsResults: true }).job.state, "cancelled");
    const counts = await callCoordinatorOf(client, "q", jobCountsMethod, { group: "q" }, 5_000);
    assertEquals(asReleased(jobCountsMethod, counts).counts.cancelled, 16);
    await worker.stop();
  }));

Deno.test("a burst that never ends runs once in each longest wait", () =>
  onOneServer(async ({ client, wait }) => {
    const queue = client.queue("q", { debounce: { quietMs: 1_000, longestMs: 4_000 } });
    const { ran, times, worker } = record(client, queue);
    await worker.ready;
    await wait(2_000);
    const startMs = client.clock.monotonicMs();
    for (let edit = 0; client.clock.monotonicMs() < startMs + 10_000; edit += 1) {
      await queue.add(edit, { key: "doc" });
      await wait(100);
    }
    assertEquals(times.map((timeMs) => Math.round((timeMs - startMs) / 1_000)), [4, 8]);
    assertEquals(await (await queue.add("last", { key: "doc" })).result(), "last");
    assertEquals(ran.length, 3);
    await worker.stop();
  }));

Deno.test("without a quiet time, one more job runs after the running one and its retries", () =>
  onOneServer(async ({ client, wait }) => {
    const queue = client.queue("q", { debounce: { quietMs: 0, longestMs: 0 }, backoffMs: 3_000 });
    const { ran, worker } = record(client, queue, async ({ data, attempt }) => {
      await wait(3_000);
      if (data === "first" && attempt === 1) throw new Error("once");
    }, { concurrency: 5 });
    await queue.add("first", { key: "doc" });
    let last;
    for (let edit = 0; edit < 6; edit += 1) {
      await wait(1_000);
      last = await queue.add(edit, { key: "doc" });
    }
    await last.result();
    await (await queue.addMany(edits(300))).at(-1).result();
    assertEquals(ran, ["first", "first", 5, 299]);
    await worker.stop();
  }));

Deno.test("jobs of any producer are superseded while there is no worker, also in added partitions", () =>
  onOneServer(async ({ client, wait }) => {
    const queue = client.queue("q", { debounce: { quietMs: 500, longestMs: 1_000 } });
    await queue.add("other", { key: "other" });
    await client.alterTopic("q", { holdIds: false });
    const request = {
      requestId: "grow",
      name: "q",
      partitions: 2,
      retentionBytes: null,
      retentionMs: null,
    };
    await client.managers.request(alterTopicMethod, request, 10_000);
    const producer = client.producer();
    for (let edit = 0; edit < 10; edit += 1) {
      await wait(1_500);
      for (const partition of [0, 1]) {
        await producer.send("q", { partition, key: "doc", value: `"${partition}:${edit}"` });
      }
    }
    await wait(200);
    const { ran, worker } = record(client, queue);
    await wait(3_000);
    assertEquals(ran.toSorted(), ["0:9", "1:9", "other"]);
    await worker.stop();
  }));

Deno.test("a key with frequent jobs is not starved by a backlog", () =>
  onOneServer(async ({ client, wait }) => {
    const queue = client.queue("q", { debounce: { quietMs: 0, longestMs: 2_000 } });
    const others = (count) => Array.from({ length: count }, () => ({ data: "other" }));
    await queue.addMany(others(8));
    const { ran, worker } = record(client, queue, () => wait(250), { prefetch: 0 });
    for (let edit = 0; edit < 16; edit += 1) {
      await queue.addMany([{ data: "hot", key: "hot" }, ...others(2)]);
      await wait(500);
    }
    const runs = ran.filter((data) => data === "hot").length;
    assert(runs >= 1 && runs <= 4, `${ran}`);
    await worker.stop();
  }));

Deno.test("children and jobs with a signal, a delay or an expiry all run, in their order", () =>
  onOneServer(async ({ client, wait }) => {
    const queue = client.queue("q", { debounce, steps: true });
    const parents = client.queue("parents", { steps: true });
    const { ran, worker } = record(client, queue);
    const parentWorker = parents.process(async (job) => {
      const children = ["child 1", "child 2"].map((data) => queue.child(data, { key: "doc" }));
      return (await job.children("all", children)).map(({ state }) => state);
    });
    await (await queue.add("signalled", { key: "doc" })).signal("go");
    await queue.add("superseded", { key: "doc" });
    await queue.add("expiring", { key: "doc", expiresInMs: 60_000 });
    await queue.add("delayed", { key: "doc", delayMs: 1 });
    const parent = await parents.add(null);
    await wait(2_000);
    await (await queue.add("last", { key: "doc" })).result();
    assertEquals(await parent.result(), ["done", "done"]);
    assertEquals(ran, ["signalled", "expiring", "delayed", "child 1", "child 2", "last"]);
    await Promise.all([worker.stop(), parentWorker.stop()]);
  }));

Deno.test("a duplicate id supersedes nothing, and retrying a dead job warns", () =>
  onOneServer(async ({ client }) => {
    const queue = client.queue("q", { debounce, retries: 0 });
    const warnings = [];
    const onWarning = (warning) => warnings.push(warning);
    await queue.add("old", { key: "doc", id: "edit-1" });
    const newer = await queue.add("new", { key: "doc", id: "edit-2" });
    assert((await queue.add("old", { key: "doc", id: "edit-1" })).duplicate);
    // This is how the testing helpers end a quiet time.
    assertEquals([await queue.retry(newer.address, { onWarning }), warnings], [1, []]);
    const { ran, worker } = record(client, queue, () => Promise.reject(new Error("down")));
    await failure(newer.result({ timeoutMs: 3_000 }), "job_failed", "dead");
    await worker.stop();
    assertEquals(ran, ["new"]);
    await queue.retry({ state: "dead" }, { onWarning });
    assertMatch(warnings.join(), /^Queue q is debounced, .* may overwrite/);
    await queue.add("newest", { key: "doc" });
    assertEquals((await queue.counts()).superseded, 1);
  }));

Deno.test("a failover costs one extra run, and keeps the order", () =>
  scenario(async ({ world, client, coordinatorOf, wait }) => {
    const queue = client.queue("q", { debounce: { quietMs: 20_000, longestMs: 60_000 } });
    const { ran, worker } = record(client, queue);
    await queue.addMany(edits(3));
    await queue.counts();
    world.cluster.deployment.crash(coordinatorOf("q"), "kill", 1_000);
    await wait(1_000);
    await queue.add("expiring", { key: "doc", expiresInMs: 3_600_000 });
    await (await queue.addMany(edits(6).slice(3))).at(-1).result();
    assertEquals(ran, [2, "expiring", 5]);
    await worker.stop();
  }));

/** Each adds a job that no later one can supersede, and may return what follows the change. */
const SPARED_JOBS = {
  async "a failover"({ queue, restart }) {
    await queue.add("old", { key: "doc" });
    return restart;
  },
  async "an earlier failover"({ queue, restart }) {
    await queue.add("old", { key: "doc" });
    await queue.counts();
    restart();
    await queue.add(null, { key: "between" });
  },
  async "a lack of memory"({ queue }) {
    await queue.add("old", { key: "doc" });
    await queue.addMany(Array.from({ length: 20 }, (_, at) => ({ data: null, key: `k${at}` })));
  },
  async "an expiry"({ queue }) {
    await queue.add("superseded", { key: "doc" });
    await queue.add("old", { key: "doc", expiresInMs: 3_600_000 });
  },
  async "a signal and a cancelled successor"({ queue }) {
    await (await queue.add("old", { key: "doc" })).signal("go");
    return async () => queue.cancel((await queue.add("cancelled", { key: "doc" })).address);
  },
};

for (const [cause, addOld] of Object.entries(SPARED_JOBS)) {
  for (const shorter of cause === "a failover" ? [ONCE_MORE, null] : [ONCE_MORE]) {
    const change = shorter ? "shortened" : "removed";
    Deno.test(`a key keeps its order after ${cause} when its quiet time is ${change}`, async () => {
      const memory = { budgets: [400_000], shares: ["debounced_keys"] };
      const world = await World.start(1, { managers: 1, brokers: 1, memory });
      const { client, cluster: { deployment } } = world;
      const long = { quietMs: 15_000, longestMs: 15_000 };
      const queue = client.queue("q", { debounce: long, ordered: true, steps: true });
      const restart = () => deployment.crash(deployment.brokers[0], "kill", 100);
      await world.settle((async () => {
        const afterChange = await addOld({ queue, restart });
        await queue.counts();
        await client.jobs("q").configure({ debounce: shorter });
        await afterChange?.();
        const last = await queue.add("new", { key: "doc" });
        const { ran, worker } = record(client, client.queue("q", { steps: true }));
        const other = await queue.add(null, { key: "other" });
        // Without the memory for the keys of the older jobs, every key waits for them.
        if (cause !== "a lack of memory") await other.result({ timeoutMs: 5_000 });
        await last.result();
        assertEquals(ran.filter((data) => data !== null), ["old", "new"]);
        await worker.stop();
      })());
    });
  }
}

Deno.test("a backlog is never thinned, whether it was scanned or not, and also after a restore", async () => {
  // A table with one span stops the scan.
  const world = await World.start(1, { managers: 1, brokers: 1, limits: { tableSpans: 1 } });
  const plain = world.client.queue("q");
  await world.settle(plain.addMany(edits(3)).then(() => plain.counts()));
  await world.settle(plain.addMany(edits(6).slice(3)));
  assertEquals((await world.settle(plain.counts())).unscanned, 3);
  await world.settle(world.client.jobs("q").configure({ debounce: ONCE_MORE }));
  await world.settle(plain.addMany(edits(9).slice(6)));
  for (const one of [await World.restored(await world.backUp()), world]) {
    const queue = one.client.queue("q");
    const { ran, worker } = record(one.client, queue);
    await one.settle(queue.job("q/0/8").result().then(() => worker.stop()));
    assertEquals(ran, [0, 1, 2, 3, 4, 5, 8]);
  }
});

Deno.test("overlapping calls that switch debouncing off and on leave the existing jobs alone", async () => {
  const test = async ({ client }) => {
    const [queue, group] = [client.queue("q", { debounce }), client.jobs("q")];
    await queue.add(0, { key: "doc" });
    await queue.counts();
    await Promise.all([group.configure({ debounce: null }), group.configure({ debounce })]);
    const last = (await queue.addMany(edits(3).slice(1))).at(-1);
    const { ran, worker } = record(client, queue);
    await last.result();
    await worker.stop();
    assertEquals(ran, [0, 2]);
  };
  await onOneServer(test);
});

Deno.test("the entry that switches debouncing on adds the admitted jobs to the backlog", async () => {
  const world = filled(3);
  await ask(world, "a", TAKE);
  const settings = { ...world.machine.group("g")!.settings, debounce, ordered: true };
  world.apply({ kind: "set_group", group: "g", settings });
  assertEquals(world.table().backlogEnd, 3);
});

Deno.test("a new group does not thin the messages that its topic has already", () =>
  onOneServer(async ({ client, world }) => {
    await world.createTopic("q");
    for (const value of ["0", "1"]) await client.enqueue("q", value, { key: "doc" });
    const queue = client.queue("q", { debounce });
    const last = (await queue.addMany(edits(5).slice(2))).at(-1);
    const { ran, worker } = record(client, queue);
    await last.result();
    assertEquals(ran, [0, 1, 4]);
    await worker.stop();
  }));

Deno.test("a backup keeps superseded jobs, their total and the quiet time", async () => {
  const world = await World.start(1, { managers: 1, brokers: 1 });
  const queue = world.client.queue("q", { debounce: { quietMs: 600_000, longestMs: 600_000 } });
  await world.settle(queue.addMany(edits(3)).then(() => queue.counts()));
  const restored = await World.restored(await world.backUp());
  const copy = restored.client.queue("q");
  assertEquals((await restored.settle(copy.job("q/0/1").status())).successor, "q/0/2");
  const { superseded, delayed } = await restored.settle(copy.counts());
  assertEquals([superseded, delayed], [2, 1]);
});

Deno.test("a leader without room for keys runs more jobs, and loses none", async () => {
  const memory = { budgets: [400_000], shares: ["debounced_keys"] };
  const world = await World.start(1, { managers: 1, brokers: 1, memory });
  const queue = world.client.queue("q", { debounce: ONCE_MORE });
  const keys = Array.from({ length: 40 }, (_, at) => `key ${at}`);
  for (const data of ["old", "new"]) {
    await world.settle(
      queue.addMany(keys.map((key) => ({ data, key }))).then(() => queue.counts()),
    );
  }
  const { superseded } = await world.settle(queue.counts());
  assert(superseded > 0 && superseded < 10, `${superseded}`);
  const { ran, worker } = record(world.client, queue);
  await world.cluster.until("all jobs have run", () => ran.length === 80 - superseded);
  assertEquals(ran.filter((data) => data === "new").length, 40);
  await world.settle(worker.stop());
});

Deno.test("the state machine supersedes only an unstarted job without a record, for one that exists", () => {
  const table = WorkTable.beginAt(0, HIGHEST_LEVEL);
  const context = { index: 1, timeMs: 1, level: HIGHEST_LEVEL };
  const change = (kind, from, to, more = {}) => ({
    kind,
    from,
    to,
    delivery: 0,
    untilMs: 0,
    ...more,
  });
  const supersede = (from, successor) => change("supersede", from, from + 1, { successor });
  table.apply(change("admit", 0, 6), context);
  table.extendBacklog(1);
  table.apply(change("lease", 2, 4), context);
  table.apply(change("release", 3, 4, { delivery: 1 }), context);
  const records = { get: (_, offset) => offset === 4 ? {} : undefined };
  for (
    const one of [[0, 5], [1, 4], [1, 6], [2, 5], [3, 5], [4, 5]].map(([a, b]) => supersede(a, b))
  ) {
    if (maySupersede({ records }, { number: 1, table }, one)) table.apply(one, context);
  }
  assertEquals(table.totals.superseded, 0);
  assert(maySupersede({ records }, { number: 1, table }, supersede(1, 5)));
  table.apply(supersede(1, 5), context);
  const loaded = WorkTable.restore(table.store());
  assertEquals([loaded.totals.superseded, loaded.backlogEnd], [1, 1]);
  const bytes = encodeChanges([supersede(1, 5)]);
  assertEquals(decodeChanges(bytes), [supersede(1, 5)]);
  assertThrows(() => decodeChanges(bytes, FOURTH_LEVEL), Error, "a kind is unknown");
});

Deno.test("the superseded jobs behind one holder are forgotten", () => {
  const [locks, key] = [new KeyLocks(), Uint8Array.of(1)];
  for (let offset = 0; offset <= 5_000; offset += 1) {
    locks.acquire(offset, key);
    locks.prune(key, (waiter) => waiter > 1 && waiter < offset);
  }
  const [{ waiters }] = locks.list();
  assert(waiters.length <= 256);
  assertEquals([waiters[0], waiters.at(-1)], [1, 5_000]);
});
