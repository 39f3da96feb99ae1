/** These tests leave an application running while its cluster is lost and restored. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { sleep } from "../../../lib/base/clock.ts";
import { Client } from "../../../lib/queue/client/client.ts";
import * as protocol from "../../../lib/queue/protocol/mod.ts";
import { MetadataMachine } from "../../../lib/queue/metadata/machine.ts";
import { ClientProcess } from "../../../lib/verify/sim/deployment/clients.ts";
import { identityFrom } from "../../../lib/verify/sim/deployment/machine.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { World } from "./world.ts";

/** A cluster with routine backups, whose applications cannot reach it during a restore. */
class Site {
  readonly warnings: string[] = [];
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
    await world.settle(world.startRestore(file).done);
    await world.settle(meanwhile(world.newProgram().client));
    this.isHidden = false;
  }
}

Deno.test("a worker, a waiter and a schedule continue, and nothing of a lost job reaches its heir", async () => {
  const site = await Site.start(1);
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

Deno.test("a client follows neither the backup of another cluster nor one without a routine", async () => {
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
    await site.burnAndRestore(isForeign ? foreign : await world.backUp());
    assertEquals((await world.settle(failure)).code, "wrong_cluster");
    await rejectsWith("wrong_cluster", () => world.settle(client.queue("mail").add(1)));
  }
});
