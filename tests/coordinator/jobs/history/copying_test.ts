/** These tests check what a history stores about finished jobs, and when it has a gap instead. */

import { assert, assertEquals } from "@std/assert";
import { DEFAULT_LIMITS } from "../../../../lib/base/server_limits.ts";
import { recordsOf } from "../../../../lib/protocol/batch/batch_reader.ts";
import { coordinatorPartitionOf } from "../../../../lib/client/connection/coordinators.ts";
import { PermanentError, TrilogError } from "../../../../lib/client/mod.ts";
import { HistoryCopier } from "../../../../lib/coordinator/jobs/history/history_copier.ts";
import { HistoryWriter } from "../../../../lib/coordinator/jobs/history/history_writer.ts";
import { gapOf } from "../../../../lib/protocol/jobs/job_history.ts";
import { COORDINATOR_TOPIC } from "../../../../lib/protocol/mod.ts";
import { World } from "../../../support/backup_world.ts";
import { scenario } from "../results/scenario.ts";
import { awaitHistory, storedHistory, text } from "./stored_history.ts";

const machineOn = ({ broker }) =>
  broker.servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf("q")).machine;
const hasEntries = (count: number) => ({ entries }) =>
  new Set(entries.map(({ summary }) => summary.id)).size >= count;

async function runAll(queue, ids: readonly string[], handler = () => "ok", data: unknown = 1) {
  const worker = queue.process(handler);
  const jobs = await queue.addMany(ids.map((id) => ({ data, id })));
  await Promise.all(jobs.map((job) => job.status().then(() => job.result()).catch(() => {})));
  await worker.stop();
}

/** Makes the leaders refuse appends to a topic, and returns the function that ends that. */
function refuseAppends({ cluster }: World, topic: string, code = "overloaded") {
  const undo = cluster.deployment.brokers.map(({ broker }) => {
    const served = broker.servedReplica(topic, 0);
    const { memory } = served;
    const requireRoom = () => {
      throw new TrilogError(code, "Cannot append: the test refuses it");
    };
    served.memory = Object.create(memory, { requireRoom: { value: requireRoom } });
    return () => served.memory = memory;
  });
  return () => undo.forEach((one) => one());
}

Deno.test("an entry has a job's input, errors, steps and result, also after a failover", () =>
  scenario(async ({ world, client, coordinatorOf }) => {
    const queue = client.queue("q", { history: true, steps: true, backoffMs: 10 });
    await runAll(queue, ["first"]);
    await awaitHistory(client, hasEntries(1));
    const allowAppends = refuseAppends(world, "q.history");
    const worker = queue.process(async (job) => {
      const sum = await job.step("add", () => job.data.order + 1);
      if (job.attempt < 3) throw new Error(`failure ${job.attempt}`);
      return sum;
    });
    await (await queue.add({ order: 42 }, { id: "order-42", key: "tenant" })).result();
    await worker.stop();
    world.cluster.deployment.crash(coordinatorOf("q"), "kill", 3_600_000);
    allowAppends();
    const { entries, gaps } = await awaitHistory(client, hasEntries(2));
    const { summary, key, value, details } = entries.at(-1);
    assertEquals([summary.id, summary.state, summary.attempts], ["order-42", "done", 3]);
    assertEquals([summary.input, summary.details, gaps], ["kept", "kept", []]);
    assertEquals([text(key), text(value), details.result], ["tenant", '{"order":42}', "43"]);
    assertEquals(details.errors.map(({ message }) => message), ["failure 1", "failure 2"]);
    assertEquals(details.steps.map(({ name, value }) => [name, value]), [["add", "43"]]);
  }));

Deno.test("a cancelled job keeps its input, whether it was delayed, suspended or dead", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { history: true, steps: true });
    const worker = queue.process(async (job) => {
      if (job.data === "dead") throw new PermanentError("broken");
      await job.sleep("long", 3_600_000);
    });
    await queue.add("delayed", { id: "delayed", delayMs: 3_600_000 });
    for (const id of ["suspended", "dead"]) await queue.add(id, { id });
    await wait(1_000);
    for (const id of ["delayed", "suspended", "dead"]) await queue.cancel({ id });
    await worker.stop();
    const { entries } = await awaitHistory(client, hasEntries(3));
    assertEquals(entries.map(({ summary, value }) => [summary.id, summary.input, text(value)]), [
      ["delayed", "kept", '"delayed"'],
      ["suspended", "kept", '"suspended"'],
      ["dead", "kept", '"dead"'],
    ]);
  }));

Deno.test("a search finds an expired result whose entry has not been appended", () =>
  scenario(async ({ world, client, wait }) => {
    const queue = client.queue("q", { history: true });
    await runAll(queue, ["first"]);
    await awaitHistory(client, hasEntries(1));
    refuseAppends(world, "q.history");
    await runAll(queue, ["second"]);
    // A history needs ten minutes of results, which would take too long to simulate.
    for (const server of world.cluster.deployment.brokers) {
      const group = machineOn(server).group("q");
      group.settings = { ...group.settings, keepResultsMs: 1_000 };
    }
    await wait(2_000);
    const { jobs, omissions } = await queue.search({ state: "done" });
    assertEquals([jobs.map(({ id }) => id), omissions], [["second", "first"], []]);
  }));

Deno.test("retention keeps the messages of a stalled history for ten minutes, and then leaves a gap", async () => {
  const world = await World.start(1, { retentionEveryMs: 2_000 });
  const { client, cluster } = world;
  const queue = client.queue("q", { history: true });
  await world.settle(runAll(queue, ["first"]));
  await world.settle(awaitHistory(client, hasEntries(1)));
  const allowAppends = refuseAppends(world, "q.history");
  await world.settle(runAll(queue, ["a", "b"]));
  const { raftGroupId } = await world.settle(client.route("q", 0));
  const machine = machineOn(cluster.deployment.brokers[0]);
  await cluster.until("the replica has both results", () => machine.results.of("q").jobCount === 3);
  assertEquals(machine.finishedOffset(raftGroupId), 1);
  assertEquals(machine.readersOf(raftGroupId).uncopied.toSorted(), [1, 2]);
  for (const { broker } of cluster.deployment.brokers) {
    // Ten real minutes of simulated heartbeats would take too long.
    const { replica } = broker.servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf("q"));
    const logTimeMs = replica.logTimeMs.bind(replica);
    replica.logTimeMs = () => logTimeMs() + 600_000;
  }
  await cluster.until("the cursor has skipped", () => machine.finishedOffset(raftGroupId) === 3);
  allowAppends();
  const { entries, gaps } = await world.settle(awaitHistory(client, ({ gaps }) => gaps.length > 0));
  assertEquals([entries.length, gaps.map(({ reason }) => reason)], [1, ["stalled"]]);
});

Deno.test("jobs start while their history takes no entries", () =>
  scenario(async ({ world, client, wait }) => {
    const queue = client.queue("q");
    await runAll(queue, ["first"]);
    await awaitHistory(client, hasEntries(1));
    refuseAppends(world, "q.history");
    await runAll(queue, ["second"]);
    await wait(15_000);
    const job = await queue.add("third");
    const worker = queue.process(() => {});
    await wait(2_000);
    assertEquals((await job.status()).state, "done");
    await worker.stop();
  }));

Deno.test("a pass appends an entry without its input only if no other leader has copied it", () =>
  scenario(async ({ world, client, wait }) => {
    const queue = client.queue("q", { history: true });
    await runAll(queue, ["first"]);
    await awaitHistory(client, hasEntries(1));
    const allowAppends = refuseAppends(world, "q.history");
    await runAll(queue, ["second"]);
    await wait(500);
    /** Runs one pass of another copier, whose read finds no message, and counts its appends. */
    const appendsOfPass = async (run, duringRead = async () => {}) => {
      let appends = 0;
      const hasRead = Promise.withResolvers();
      const readRanges = () =>
        duringRead().then(hasRead.resolve).then(() => ({ records: [], readTo: Infinity }));
      let checks = 0;
      new HistoryCopier({
        clock: client.clock,
        machine: machineOn(world.cluster.deployment.brokers[0]),
        isOver: () => checks++ > 0,
        logTimeMs: () => 0,
        time: { toDate: (timeMs) => timeMs },
        messages: { readRanges },
        historyTransport: { partitions: () => [{}], append: () => appends += 1 },
        run,
      }).check();
      await hasRead.promise;
      await wait(10);
      return appends;
    };
    const commit = () => Promise.resolve();
    const refuse = () => Promise.reject(new TrilogError("not_leader", "Cannot lead: deposed"));
    assertEquals([await appendsOfPass(commit), await appendsOfPass(refuse)], [1, 0]);
    const copy = async () => {
      allowAppends();
      await awaitHistory(client, hasEntries(2));
      await wait(500);
    };
    assertEquals(await appendsOfPass(commit, copy), 0);
  }));

Deno.test("results that are evicted, or refused by a full disk, lie in a gap", async () => {
  const limits = { ...DEFAULT_LIMITS, resultsBytes: 1_000 };
  for (const [code, reason] of [["overloaded", "evicted"], ["disk_full", "disk_full"]]) {
    const world = await World.start(1, reason === "evicted" ? { limits } : {});
    const { client } = world;
    const queue = client.queue("q", { history: true });
    await world.settle(runAll(queue, ["first"]));
    await world.settle(awaitHistory(client, hasEntries(1)));
    const allowAppends = refuseAppends(world, "q.history", code);
    await world.settle(runAll(queue, Array.from({ length: 20 }, (_, at) => `job-${at}`)));
    const results = machineOn(world.cluster.deployment.brokers[0]).results.of("q");
    await world.cluster.until("a gap is stored", () => results.cursor.gap !== null);
    allowAppends();
    const { entries, gaps } = await world.settle(
      awaitHistory(client, ({ gaps }) => gaps.length > 0),
    );
    assertEquals(gaps[0].reason, reason);
    assert(gaps[0].fromMs > entries[0].summary.endedAtMs);
    assert(gaps[0].toMs <= results.newest.endedAtMs);
  }
});

Deno.test("jobs continue without their history's topic, and a new one begins with a gap", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { history: { inputs: false } });
    await runAll(queue, ["first"]);
    await awaitHistory(client, hasEntries(1));
    await client.deleteTopic("q.history");
    // A queue's worker would create the topic of the history again.
    await client.enqueue("q", "1", { id: "skipped" });
    const worker = client.process("q", { group: "q" }, () => {});
    await wait(1_000);
    await worker.stop();
    await wait(2_000);
    await client.createTopic("q.history");
    await awaitHistory(client, ({ gaps }) => gaps.length > 0);
    await runAll(queue, ["last"]);
    const { entries, gaps } = await awaitHistory(client, hasEntries(1));
    assertEquals(gaps.map(({ reason }) => reason), ["deleted"]);
    assertEquals(entries.map(({ summary, value }) => [summary.id, summary.input, value]), [
      ["last", "omitted", null],
    ]);
  }));

Deno.test("large inputs are copied in small passes, and deleting their topic waits for them", () =>
  scenario(async ({ client }) => {
    const ids = Array.from({ length: 10 }, (_, at) => `job-${at}`);
    await runAll(client.queue("q", { history: true }), ids, undefined, "x".repeat(300_000));
    await client.deleteTopic("q", { acceptLoss: true });
    const { entries, gaps } = await storedHistory(client);
    assertEquals(entries.map(({ summary }) => summary.id).sort(), ids);
    assertEquals([new Set(entries.map(({ summary }) => summary.input)), gaps], [
      new Set(["shortened"]),
      [],
    ]);
  }));

Deno.test("a restore keeps the entries, copies none again, and adds a gap after the last", async () => {
  const world = await World.start(1);
  await world.settle(runAll(world.client.queue("q", { history: true }), ["a", "b"]));
  const before = await world.settle(awaitHistory(world.client, hasEntries(2)));
  const restored = await World.restored(await world.backUp());
  const { client } = restored;
  await restored.settle(runAll(client.queue("q"), ["c"]));
  const { entries, gaps } = await restored.settle(awaitHistory(client, hasEntries(3)));
  assertEquals([entries.slice(0, 2), entries.length], [before.entries, 3]);
  assertEquals(gaps.map(({ reason }) => reason), ["restored"]);
  assertEquals(gaps[0].fromMs, Math.min(gaps[0].toMs, entries[1].summary.endedAtMs));
  const { jobs, omissions } = await restored.settle(client.queue("q").search({}));
  assertEquals([jobs.length, omissions.length], [3, 1]);
});

Deno.test("a restore has one gap, even if several passes find it", async () => {
  const records = [];
  const transport = {
    partitions: () => Promise.resolve([{}]),
    append: (_, batch) => Promise.resolve(records.push(...recordsOf(batch))),
    tail: () => records,
  };
  const writer = await HistoryWriter.open(transport, "q.history", "q");
  for (const toMs of [1_000, 1_000, 400, 5_000]) await writer.appendRestoreGap(toMs);
  const periods = records.map(gapOf).map(({ fromMs, toMs }) => [fromMs, toMs]);
  assertEquals(periods, [[0, 1_000], [1_000, 5_000]]);
});

Deno.test("a search after a restore still finds the jobs from before the history began", async () => {
  const world = await World.start(1, { managers: 1, brokers: 1 });
  await world.settle(runAll(world.client.queue("q", { history: false }), ["a", "b"]));
  await world.settle(runAll(world.client.queue("q", { history: true }), ["c"]));
  await world.settle(awaitHistory(world.client, hasEntries(1)));
  const search = async (one: World) => {
    const { jobs, omissions } = await one.settle(one.client.queue("q").search());
    const reasons = omissions.map(({ reason }) => reason);
    return { ids: jobs.map(({ id }) => id).sort(), reasons };
  };
  const before = await search(world);
  assertEquals([before.ids, before.reasons.length], [["a", "b", "c"], 1]);
  const after = await search(await World.restored(await world.backUp()));
  assertEquals([after.ids, after.reasons.includes(before.reasons[0])], [before.ids, true]);
});
