/** These tests leave an application running while its cluster is lost and restored. */

import { readBackup } from "../../../lib/cli/backup/backup_file.ts";
import { writtenFile } from "./files.ts";
import { assert, assertEquals, assertMatch } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { checkRestorable } from "../../../lib/cli/backup/restore_plan.ts";
import { ResumableRestore } from "../../../lib/cli/backup/restore_resumable.ts";
import { Client } from "../../../lib/client/client.ts";
import { resetTargets } from "../../../lib/client/consumer/group_offsets.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { MetadataMachine } from "../../../lib/manager/metadata/machine.ts";
import { ClientProcess } from "../../../lib/verify/sim/deployment/clients.ts";
import { identityFrom } from "../../../lib/verify/sim/deployment/machine.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { World } from "../../support/backup_world.ts";

/** A cluster with routine backups, whose applications cannot reach it during a restore. */
class Site {
  readonly warnings: string[] = [];
  /** Whether new jobs get the addresses of lost ones, as when two restores draw one range. */
  reusesAddresses = false;
  /** The start of the range of offsets that each restore has drawn. */
  readonly firstOffsets: number[] = [];
  private isHidden = false;
  private applications = 0;

  constructor(readonly world: World) {}

  static async start(seed: number, hasRoutine = true, servers = 1): Promise<Site> {
    const world = await World.start(seed, { managers: servers, brokers: servers });
    const routine = { requestId: "routine", everyMs: 900_000 };
    if (hasRoutine) await world.ask(protocol.setBackupRoutineMethod, routine);
    return new Site(world);
  }

  connect(): Client {
    const { deployment } = this.world.cluster;
    const random = this.world.cluster.random.fork();
    const { clock, sockets } = new ClientProcess(deployment, `app${++this.applications}`, random);
    const connect = (...call) =>
      this.isHidden ? Promise.reject(new Error("no route to host")) : sockets.connect(...call);
    return Client.unconnected({
      bootstrap: deployment.peers.map(({ address }) => address),
      newRequestId: () => identityFrom(random),
      warn: (line) => this.warnings.push(line),
      random: random.fork(),
      clock,
      sockets: { connect },
    });
  }

  /** Calls `meanwhile` with a client of the restored cluster, before the applications can reach it. */
  async burnAndRestore(file: string, meanwhile = async (_: Client) => {}): Promise<void> {
    const { world } = this;
    this.isHidden = true;
    world.cluster.deployment.replaceCluster(1_000);
    await world.cluster.run(5_000);
    const restore = new ResumableRestore(world.newProgram().client, checkRestorable(file), {
      add() {},
    });
    if (this.reusesAddresses) restore.chooseRange = () => 0;
    await world.settle(restore.run());
    this.firstOffsets.push(1e12 * world.cluster.deployment.metadata.offsetRange);
    await world.settle(meanwhile(world.newProgram().client));
    this.isHidden = false;
  }
}

Deno.test("a worker, a waiter and a schedule continue, and nothing of a lost job reaches its heir", async () => {
  const site = await Site.start(1);
  site.reusesAddresses = true;
  const { world } = site;
  const client = site.connect();
  const queue = client.queue("mail", { steps: true, history: true });
  const [saved] = await world.settle(queue.addMany([{ data: "saved" }]));
  await world.settle(client.queue("ticks").schedules.set("often", { cron: "* * * * *" }));
  const file = await world.backUp();

  const lost = await world.settle(queue.add("lost"));
  const release = Promise.withResolvers();
  const [started, aborted] = [[], []];
  const worker = queue.process(async (job) => {
    const isEarly = started.push(job.data) <= 2;
    if (!isEarly) return `${job.data} after the fire`;
    await release.promise;
    job.log("a line from before the fire");
    aborted.push(job.signal.reason?.message);
    await job.step("late", () => "a step from before the fire");
    return `${job.data} before the fire`;
  }, { concurrency: 3, onError() {} });
  await world.cluster.until("both jobs run", () => started.length === 2);
  const waits = Promise.allSettled([saved, lost].map((job) => job.result({ timeoutMs: 120_000 })));

  let heir;
  await site.burnAndRestore(file, async (other) => {
    heir = await other.queue("mail").add("heir", { delayMs: 20_000 });
  });
  assertEquals(heir.address, lost.address);
  const [ofSaved, ofLost] = await world.settle(waits);
  assertEquals([ofSaved.value, ofLost.reason?.code], ["saved after the fire", "no_such_job"]);
  assertMatch(ofLost.reason.message, /restored from a backup that does not have it/);
  await rejectsWith("no_such_job", () => world.settle(lost.signal("approved")));

  release.resolve();
  assertEquals(await world.settle(heir.result()), "heir after the fire");
  assertEquals(aborted.filter((text) => /the cluster was restored/.test(text)).length, 2);
  await world.cluster.run(2_000);
  assert(!JSON.stringify(await world.settle(heir.history())).includes("before the fire"));
  const ticks = client.work("ticks", { group: "ticks" });
  assert(await world.settle(ticks.next()) !== null);
  assertEquals(site.warnings.filter((line) => /continues with it/.test(line)).length, 1);
  await world.settle(worker.stop());
  await worker.finished;

  const { metadata } = world.cluster.deployment.managers[0];
  const copy = new MetadataMachine();
  copy.restore(metadata.snapshot());
  assertEquals(copy.state.restoredFrom, metadata.state.restoredFrom);
  assertEquals(copy.state.topicOrigins, metadata.state.topicOrigins);
});

Deno.test("the first call of an idle client succeeds, unless it relies on an offset or an address", async () => {
  const site = await Site.start(2, true, 3);
  site.reusesAddresses = true;
  const { world } = site;
  // The restore numbers the topics by their names, so the ids of their Raft groups are swapped.
  for (const topic of ["pears", "apples"]) await world.createTopic(topic);
  await world.settle(world.client.queue("mail").add("saved"));
  const file = await world.backUp();
  const producer = site.connect().producer();
  const calls = [
    (client) => client.queue("mail").add("one"),
    (client) => client.queue("mail").addMany([{ data: "two", id: "two" }]),
    (client) => client.queue("later").add("its queue is not in the backup"),
    (client) => client.event("signup").publish("an event"),
    (client) => client.enqueue("apples", "apple"),
    (client) => client.schedules("mail").list(),
    (client) => client.kv.set("key", "value"),
    () => producer.send("pears", { value: "pear" }),
  ].map((call) => call.bind(null, site.connect()));
  for (const call of calls) await world.settle(call());
  const [mail, streams] = [site.connect().queue("mail"), site.connect()];
  const lost = await world.settle(mail.add("lost"));
  const consumer = streams.consumer("readers", ["pears"], { autoCommit: false });
  const reader = streams.reader("pears", 0, { from: 0 });
  await world.settle(Promise.all([consumer.next(), reader.next()]));

  await site.burnAndRestore(file);
  for (const call of calls) await world.settle(call());
  const { client: after } = world.newProgram();
  for (const [topic, value] of [["apples", "apple"], ["pears", "pear"]]) {
    const { records } = await world.settle(after.reader(topic, 0, { from: 0 }).next());
    assertEquals(records.map((one) => new TextDecoder().decode(one.value)), [value]);
  }
  assertEquals((await world.settle(after.queue("mail").add("heir"))).address, lost.address);
  await rejectsWith("wrong_cluster", () => world.settle(mail.cancel(lost.address)), "another job");
  assertEquals((await world.settle(mail.counts())).ready, 4);
  await rejectsWith("wrong_cluster", () => world.settle(reader.next()));
  await world.settle(streams.listTopics());
  await rejectsWith("wrong_cluster", () => world.settle(reader.next()));
  await world.settle(streams.transaction(async () => {}, { consumer }).catch(() => {}));
  await rejectsWith("wrong_cluster", () => world.settle(consumer.next()));
  const again = await world.settle(streams.consumer("readers", ["pears"]).next());
  assertEquals(again.offset, 0);
});

Deno.test("a stored address of a lost job names no other job, also after a second fire", async () => {
  const site = await Site.start(6);
  const { world } = site;
  const client = site.connect();
  const [mail, idle] = ["mail", "idle"].map((name) =>
    client.queue(name, { steps: true, history: true })
  );
  await world.settle(idle.counts());
  const saved = await world.settle(mail.add("saved"));
  const lost = [];
  for (const fire of [1, 2]) {
    const file = await world.backUp();
    for (const queue of [mail, idle]) {
      lost.push([queue, (await world.settle(queue.add("lost"))).address]);
    }
    await site.burnAndRestore(file);
    for (const queue of [mail, idle]) await world.settle(queue.add("new"));
    for (const [queue, address] of lost) {
      assertEquals(await world.settle(queue.get(address)), null);
      assertEquals(await world.settle(queue.cancel(address)), 0);
      assertEquals((await world.settle(queue.job(address).status())).state, "forgotten");
      await rejectsWith("job_finished", () => world.settle(queue.job(address).signal("approved")));
    }
    const { ready, unscanned, completed, lost: lostJobs } = await world.settle(mail.counts());
    assertEquals([ready, unscanned, completed, lostJobs], [fire + 1, 0, 0, 0]);
    Object.assign(world, { mainProgram: world.newProgram() });
  }
  const ran = [];
  for (const queue of [mail, idle]) queue.process((job) => ran.push(job.data));
  await world.cluster.until("all jobs have run", () => ran.length === 5);
  assertEquals(ran.sort(), ["new", "new", "new", "new", "saved"]);
  await world.settle(mail.job(saved.address).result());
  await world.cluster.run(2_000);
  assertEquals((await world.settle(mail.search({ state: "done" }))).jobs.length, 3);
});

Deno.test("the gap of a restore never counts as a job", async () => {
  const site = await Site.start(6);
  const { world } = site;
  const names = ["empty", "finished", "waiting"];
  const [empty, finished, waiting] = names.map((name) => world.client.queue(name));
  await world.settle(Promise.all([empty.counts(), finished.add(1), waiting.add(1)]));
  await world.settle(finished.cancel({ state: "ready" }));
  await site.burnAndRestore(await world.backUp(), async (client) => {
    const counts = await Promise.all(names.map((name) => client.queue(name).counts()));
    assertEquals(counts.map(({ ready, unscanned }) => ready + unscanned), [0, 0, 1]);
  });
});

Deno.test("an idle client finds a job of the restored cluster by its stored address", async () => {
  const site = await Site.start(8);
  const { world } = site;
  const idle = site.connect().queue("mail", { steps: true });
  const saved = await world.settle(idle.add("saved"));
  const file = await world.backUp();
  const lost = await world.settle(idle.add("lost"));
  let added;
  await site.burnAndRestore(file, async (client) => {
    added = await client.queue("mail", { steps: true }).add("new");
  });
  // All these handles are older than the client's first contact with the restored cluster.
  const [read, signalled, ofSaved, ofLost] = [added, added, saved, lost].map(({ address }) =>
    idle.job(address)
  );
  assertEquals((await world.settle(read.status())).address, added.address);
  assertEquals(await world.settle(signalled.signal("approved")), true);
  assertEquals((await world.settle(ofSaved.status())).address, saved.address);
  await rejectsWith("no_such_job", () => world.settle(ofLost.status()));
});

Deno.test("every topic jumps, with or without a routine, and consumers pass the gap", async () => {
  for (const hasRoutine of [true, false]) {
    const site = await Site.start(7, hasRoutine);
    const { world } = site;
    for (const topic of ["jobs", "stream", "empty"]) await world.createTopic(topic);
    await world.settle(world.client.jobs("workers").configure({ topics: ["jobs", "empty"] }));
    for (const topic of ["jobs", "stream"]) await world.produce(topic, "a", "b");
    await world.commit("behind", "jobs", 1);
    await world.commit("current", "jobs", 2);
    await world.commit("idle", "empty", 0);
    await site.burnAndRestore(await world.backUp());
    const { client } = world.newProgram();
    const gap = world.jumped(0);
    for (const topic of ["jobs", "stream", "empty"]) await world.settle(client.enqueue(topic, "c"));
    const read = async (group, topic, count) => {
      const [offsets, losses] = [[], []];
      const consumer = client.consumer(group, [topic], { onLoss: ({ from }) => losses.push(from) });
      while (offsets.length < count) offsets.push((await world.settle(consumer.next())).offset);
      return [offsets, losses];
    };
    assertEquals(await read("behind", "jobs", 2), [[1, gap + 2], []]);
    assertEquals(await read("current", "jobs", 1), [[gap + 2], []]);
    assertEquals(await read("idle", "empty", 1), [[gap], []]);
    assertEquals(await read("new", "stream", 3), [[0, 1, gap + 2], []]);
    assertEquals(protocol.messagesBetween(0, gap + 3, 1), 3);
  }
});

Deno.test("relative positions count no offset that a restore has skipped", async () => {
  const site = await Site.start(8);
  const { world } = site;
  await world.createTopic("jobs");
  await world.settle(world.client.jobs("workers").configure({ topics: ["jobs"] }));
  for (const fire of [1, 2]) {
    await world.produce("jobs", `a${fire}`, `b${fire}`);
    await site.burnAndRestore(await world.backUp());
    Object.assign(world, { mainProgram: world.newProgram() });
  }
  const resolve = async (to, current = 0) => {
    const offsets = () => Promise.resolve(new Map([[0, current]]));
    return (await world.settle(resetTargets(world.client, "jobs", 0, to, offsets)))[0].offset;
  };
  const [first, second] = site.firstOffsets;
  const offsets = [0, 1, first + 2, first + 3, second + 4];
  for (const count of [0, 1, 2, 3, 4, 5]) {
    assertEquals(await resolve({ kind: "before_end", count }), offsets[Math.max(0, 4 - count)]);
  }
  assertEquals(await resolve({ kind: "moved", by: 2 }, 1), first + 3);
  assertEquals(await resolve({ kind: "moved", by: -2 }, first + 3), 1);
  assertEquals(await resolve({ kind: "moved", by: 9 }, 1), second + 4);
});

Deno.test("a handle never names a job of an earlier topic with the same name", async () => {
  const site = await Site.start(3);
  const { world } = site;
  const queue = site.connect().queue("mail");
  await world.settle(queue.add("saved"));
  const file = await world.backUp();
  await world.settle(queue.delete());
  const lost = await world.settle(queue.add("lost"));
  await site.burnAndRestore(file);
  await rejectsWith("no_such_job", () => world.settle(lost.status()), "restored");
});

Deno.test("a client follows neither the backup of another cluster nor one of 0.10.0 without a routine", async () => {
  const other = await Site.start(4);
  await other.world.createTopic("mail");
  const foreign = await other.world.backUp();
  for (const isForeign of [true, false]) {
    const site = await Site.start(5, isForeign);
    const { world } = site;
    const client = site.connect();
    const worker = client.queue("mail").process(() => sleep(client.clock, 1));
    const failure = worker.finished.catch((thrown) => thrown);
    await world.settle(worker.ready);
    const parts = [...readBackup(await world.backUp())].filter(({ kind }) => kind !== "origin");
    await site.burnAndRestore(isForeign ? foreign : writtenFile(parts));
    assertEquals((await world.settle(failure)).code, "wrong_cluster");
    await rejectsWith("wrong_cluster", () => world.settle(client.queue("mail").add(1)));
  }
});
