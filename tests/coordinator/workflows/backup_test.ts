/** These tests produce the orders of events that could break a backup or a restore of steps. */

import { assertEquals, assertMatch, assertThrows } from "@std/assert";
import { BackupWriter, readBackup } from "../../../lib/cli/backup/backup_file.ts";
import { checkRestorable } from "../../../lib/cli/backup/restore_plan.ts";
import { abandonRestore } from "../../../lib/cli/backup/restore_resumable.ts";
import { restoreIdOfFile } from "../../../lib/cli/backup/restore_summary.ts";
import {
  callCoordinatorOf,
  coordinatorPartitionOf,
} from "../../../lib/client/connection/coordinators.ts";
import { saveWork } from "../../../lib/client/jobs/work_groups.ts";
import { GroupMachine } from "../../../lib/coordinator/machine.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { beforeRequests, World } from "../../support/backup_world.ts";
import { temporaryFile } from "../../support/surroundings.ts";
import { failure } from "../jobs/results/scenario.ts";
import { aroundRequests, leaderOf, stepPagesOf, wait } from "./backup_world.ts";
import { messagesIn, untilState } from "./observations.ts";

const NEVER = new Promise(() => {});

/** Starts a cluster in which `parents` and `children` have different coordinators. */
async function start() {
  const world = await World.start(1);
  await world.createTopic("events");
  const { parents, children } = queuesOf(world);
  await world.settle(Promise.all([parents.configure({}), children.configure({})]));
  return { world, parents, children };
}

function queuesOf({ client }: World) {
  const options = { steps: true, partitions: 1, retries: 0 };
  return { parents: client.queue("parents", options), children: client.queue("children", options) };
}

/** Runs parents that send a message in a step, and return the endings of their one child. */
function runParents(world: World, ran: string[] = []) {
  const { parents, children } = queuesOf(world);
  return parents.process(async (job) => {
    await job.step("send", () => {
      ran.push(job.data);
      job.send("events", job.data);
    });
    const [{ state, result }] = await job.children("all", [children.child(job.data)]);
    job.send("events", "end");
    return [state, result];
  });
}

/** Finishes the restored parent `p`, and checks that everything has happened once. */
async function assertFinishes(world: World, childRuns: number) {
  const { parents, children } = queuesOf(world);
  const [ran, runs] = [[], []];
  const workers = [runParents(world, ran), children.process(({ data }) => runs.push(data) && data)];
  const result = await world.settle(parents.job({ id: "p" }).result({ timeoutMs: 4_000 }));
  await world.cluster.run(1_000);
  const events = await world.settle(messagesIn(world.client, "events"));
  assertEquals([result, ran, runs.length, events], [["done", "p"], [], childRuns, ["p", "end"]]);
  await world.settle(Promise.all(workers.map((worker) => worker.stop())));
}

/** Returns a world whose parent is suspended, and whose outbox never learns of its appends. */
async function withStalledAppends(areAppended: boolean) {
  const { world, parents, children } = await start();
  const { transport } = leaderOf(world, "parents");
  const { append } = transport;
  transport.append = (...args) => areAppended ? append(...args).then(() => NEVER) : NEVER;
  const worker = runParents(world);
  await world.settle(parents.add("p", { id: "p" }).then((job) => untilState(job, "suspended")));
  await world.settle(worker.stop().then(() => wait(world, 300)));
  return { world, parents, children };
}

/** Restores a file up to the request that would open its topics. */
async function restoreWithoutOpening(world: World, file: string) {
  const restore = world.startRestore(file);
  const { managers } = restore.client;
  const request = managers.request.bind(managers);
  let isAtEnd = false;
  managers.request = (method, ...rest) => {
    isAtEnd ||= method === protocol.openRestoreMethod;
    return isAtEnd ? NEVER : request(method, ...rest);
  };
  await world.cluster.until("the restore is complete but closed", () => isAtEnd);
  restore.process.kill();
}

const callOf = (world: World, method, request) =>
  world.settle(callCoordinatorOf(world.client, "parents", method, request, 3_000));

Deno.test("a batch that the cut covers is not sent again, and its child gets its address", async () => {
  const { world } = await withStalledAppends(true);
  await assertFinishes(await World.restored(await world.backUp()), 1);
});

Deno.test("a job that runs on during the cut sends nothing into the backup", async () => {
  const { world, parents } = await start();
  await world.settle(parents.add("p", { id: "p" }));
  const backup = world.startBackup();
  let [worker, hasViews] = [null, false];
  aroundRequests(backup, async ({ method }, send) => {
    hasViews ||= method === "groups.view_steps";
    if (method !== "broker.cut" || !hasViews) return await send();
    worker ??= runParents(world);
    return await wait(world, 1_000).then(send);
  });
  await world.settle(backup.done.then(() => wait(world, 300)));
  assertEquals(await world.values("events"), ["p"]);
  assertEquals(await (await World.restored(backup.file)).values("events"), []);
});

Deno.test("a notice that arrives between two views stays in the backup, and a signal waits", async () => {
  const { world, parents, children } = await start();
  const workers = [runParents(world), children.process(({ data }) => data)];
  const { transport } = leaderOf(world, "children");
  const { deliver } = transport;
  const [parentsViewed, delivered] = [Promise.withResolvers(), Promise.withResolvers()];
  transport.deliver = (...args) =>
    parentsViewed.promise.then(() => deliver(...args)).then(delivered.resolve);
  const job = await world.settle(parents.add("p", { id: "p" }));
  await world.cluster.run(1_000);
  await world.settle(Promise.all(workers.map((worker) => worker.stop())));
  const backup = world.startBackup();
  const order = [];
  aroundRequests(backup, async ({ method, partition }, send) => {
    if (method !== "groups.view_steps") return await send();
    if (partition === coordinatorPartitionOf("parents")) {
      return send().finally(parentsViewed.resolve);
    }
    await delivered.promise;
    if (partition !== coordinatorPartitionOf("children")) return await send();
    void job.signal("late").then(() => order.push("signal"));
    return await wait(world, 300).then(send).finally(() => order.push("view"));
  });
  await world.settle(backup.done.then(() => wait(world, 300)));
  assertEquals(order, ["view", "signal"]);
  await assertFinishes(await World.restored(backup.file), 0);
});

Deno.test("the cut is repeated if a pause has ended early, or a view is lost", async () => {
  const { world } = await withStalledAppends(false);
  const backup = world.startBackup();
  const cuts = new Set();
  let [isResumed, isCrashed] = [false, false];
  aroundRequests(backup, async ({ method, partition, request }, send) => {
    if (partition !== coordinatorPartitionOf("parents")) return await send();
    if (method === "groups.pause_outbox") cuts.add(request.cutId);
    if (method === "groups.resume_outbox" && !isResumed) isResumed = Boolean(await send());
    if (method === "groups.read_steps_view" && request.index === 1 && !isCrashed) {
      isCrashed = true;
      world.cluster.deployment.crash(leaderOf(world, "parents").server, "kill", 200);
      await wait(world, 5_000);
    }
    return await send();
  });
  await world.settle(backup.done);
  assertEquals(cuts.size, 3);
  await assertFinishes(await World.restored(backup.file), 1);
});

Deno.test("an unfinished restore sends nothing, and can be abandoned, damaged and repeated", async () => {
  const file = await (await withStalledAppends(false)).world.backUp();
  const world = await World.start(2);
  await restoreWithoutOpening(world, file);
  const { machine } = leaderOf(world, "parents");
  const copy = new GroupMachine();
  copy.restore(machine.snapshot());
  assertEquals([copy.snapshot(), copy.checksum()], [machine.snapshot(), machine.checksum()]);
  assertEquals([...copy.outbox.withheld.topics.keys()].sort(), ["children", "events", "parents"]);
  const address = { topic: "parents", partition: 0, offset: 0, raftGroupId: null };
  const signal = { group: "parents", address, id: null, name: "a", value: null, requestId: "a" };
  await failure(callOf(world, protocol.signalJobMethod, signal), "unavailable");
  await world.settle(abandonRestore(world.client, restoreIdOfFile(file)));
  await world.createTopic("events");
  await world.cluster.run(1_000);
  assertEquals([await world.values("events"), machine.hasWork], [[], false]);
  await world.settle(world.client.deleteTopic("events", { acceptLoss: true }));
  await restoreWithoutOpening(world, file);
  await world.settle(world.client.deleteTopic("children", { acceptLoss: true }));
  await world.cluster.run(1_000);
  await world.settle(world.startRestore(file).done);
  await assertFinishes(world, 1);
  const page = stepPagesOf(file).find(({ topic }) => topic === "events");
  await failure(callOf(world, protocol.restoreStepsMethod, { page }), "invalid_argument");
});

Deno.test("a page that arrives after its topic was released is ignored", () => {
  const { withheld } = new GroupMachine().outbox;
  const topic = { topic: "t", raftGroupId: "p/1/0", restoreId: "r" };
  const messages = [{ key: null, value: null, headers: [], child: null }];
  const page = { ...protocol.EMPTY_STEPS, group: "g", topic: "t", number: 0, messages };
  for (const _ of ["first", "repeated"]) withheld.add(topic, page);
  assertEquals(withheld.release(topic), [page]);
  withheld.add(topic, page);
  assertEquals(withheld.release(topic), null);
});

Deno.test("deleting a closed topic does not cancel the children that the restore has brought back", async () => {
  const { world: source, parents } = await start();
  const worker = runParents(source);
  await source.settle(parents.add("p", { id: "p" }).then(() => wait(source, 1_000)));
  await source.settle(worker.stop());
  const file = await source.backUp();
  const world = await World.start(2);
  await restoreWithoutOpening(world, file);
  await world.settle(world.client.deleteTopic("parents", { acceptLoss: true }));
  const { machine } = leaderOf(world, "parents");
  await world.cluster.until("the parent is forgotten", () => machine.records.isEmpty);
  // The child could finish before a cancellation takes effect, and would then hide it.
  assertEquals([...machine.outbox.notices.keys()], []);
  await world.settle(world.startRestore(file).done);
  await assertFinishes(world, 1);
});

Deno.test("a restore keeps deadlines, signals, dead jobs' steps and pending cancellations", async () => {
  const { world, parents } = await start();
  const serial = world.client.queue("serial", { steps: true, ordered: true });
  const handler = async (job) => {
    if (job.data === "parent") await job.children("all", [serial.child(1, { key: "k" })]);
    const first = await job.step("first", () => job.data);
    if (first === "dead") throw new Error("broken");
    await job.sleep("nap", 20_000);
    return [first, await job.waitFor("go", { signals: ["go"] })];
  };
  serial.process(() => NEVER);
  parents.process(handler, { onError() {} });
  const given = ["sleeper", "dead", "parent"].map((id) => ({ data: id, id }));
  const [sleeper, dead, parent] = await world.settle(parents.addMany(given));
  await world.cluster.run(1_500);
  await world.settle(sleeper.signal("go", 7).then(() => parents.cancel(parent.address)));
  await world.cluster.run(500);
  const timelines = (queue) =>
    Promise.all(["sleeper", "dead"].map((id) => queue.job({ id }).timeline()));
  const before = await world.settle(timelines(parents));
  assertEquals((await world.settle(dead.status())).state, "dead");
  const restored = await World.restored(await world.backUp());
  const copy = queuesOf(restored).parents;
  await restored.cluster.run(1_000);
  assertEquals(await restored.settle(timelines(copy)), before);
  assertEquals((await restored.settle(copy.counts())).suspended, 1);
  assertEquals((await restored.settle(restored.client.jobs("serial").counts())).cancelled, 1);
  copy.process(handler);
  const result = await restored.settle(copy.job({ id: "sleeper" }).result({ timeoutMs: 60_000 }));
  assertEquals(result, ["sleeper", { name: "go", value: 7 }]);
});

Deno.test("the outbox of a deleted group is restored, and a child without a topic is lost", async () => {
  const { world } = await withStalledAppends(false);
  await world.settle(world.client.deleteTopic("children", { acceptLoss: true }));
  const backup = world.startBackup();
  await world.settle(backup.done);
  assertMatch(backup.warnings.join(), /1 unsent message of group parents.*no topic children/);
  const restored = await World.restored(backup.file);
  runParents(restored);
  const parent = queuesOf(restored).parents.job({ id: "p" });
  assertEquals((await restored.settle(parent.result({ timeoutMs: 4_000 })))[0], "lost");
  await world.settle(world.client.jobs("parents").delete());
  await world.settle(world.client.jobs("children").delete());
  const withoutGroups = await World.restored(await world.backUp());
  await withoutGroups.cluster.run(1_000);
  assertEquals(await withoutGroups.values("events"), ["p"]);
});

Deno.test("a restored parent learns that its child is lost if that topic was deleted during the copy", async () => {
  const { world, parents } = await start();
  const worker = runParents(world);
  await world.settle(parents.add("p", { id: "p" }).then((job) => untilState(job, "suspended")));
  await world.settle(worker.stop().then(() => wait(world, 1_000)));
  const backup = world.startBackup();
  beforeRequests(backup, async (method, topic) => {
    if (method !== protocol.backupFetchMethod.name || topic !== "children") return;
    await world.client.deleteTopic("children", { acceptLoss: true });
    await wait(world, 1_000);
  });
  await world.settle(backup.done);
  assertMatch(backup.warnings.join(), /topic children was deleted before it was copied/);
  const restored = await World.restored(backup.file);
  runParents(restored);
  const parent = queuesOf(restored).parents.job({ id: "p" });
  assertEquals((await restored.settle(parent.result({ timeoutMs: 130_000 })))[0], "lost");
});

Deno.test("backups that would omit steps are refused, and so are pages that no job could have stored", async () => {
  const { world } = await withStalledAppends(false);
  const name = { group: "parents", topic: "parents", partition: 0, from: 0 };
  const jobsOnly = callOf(world, protocol.saveJobsMethod, { ...name, limit: 9 });
  await failure(jobsOnly, "invalid_argument", "have steps");
  await callOf(world, protocol.saveJobsMethod, { ...name, limit: 1 });
  assertEquals((await world.settle(saveWork(world.client, "parents"))).sharePartitions.length, 1);
  const settingsOnly = await World.restored(await world.backUp({ withData: false }));
  assertEquals(leaderOf(settingsOnly, "parents").machine.group("parents").settings.steps, true);
  const file = await world.backUp();
  const page = stepPagesOf(file).find(({ records }) => records.length > 0);
  const [record] = page.records;
  const [step, waiting] = record.steps;
  const withSteps = (...steps) => ({ ...page, records: [{ ...record, steps }] });
  const invalidPages = [
    withSteps({ ...step, value: "{" }),
    withSteps(step, step),
    withSteps({ ...waiting, endedAtMs: 1 }),
    { ...page, records: [{ ...record, partition: 5 }] },
  ];
  const target = await World.start(2);
  await restoreWithoutOpening(target, file);
  for (const invalid of invalidPages) {
    const writer = new BackupWriter(temporaryFile("changed.backup"), false);
    for (const part of readBackup(file)) {
      writer.add(
        part.kind === "work_steps" && part.page.records[0] ? { ...part, page: invalid } : part,
      );
    }
    assertThrows(() => checkRestorable(writer.completeTemporaryFile()), Error, "group parents");
    writer.abandon();
    await failure(
      callOf(target, protocol.restoreStepsMethod, { page: invalid }),
      "invalid_argument",
    );
  }
});
