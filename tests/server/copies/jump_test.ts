/** These tests start a simulated lone server on copies of its disk. The slow test has more seeds. */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { ServedPartition } from "../../../lib/broker/served_partition.ts";
import { explainSubject } from "../../../lib/monitor/explain/subjects.ts";
import { rangeOf } from "../../../lib/protocol/mod.ts";
import { readAll } from "../../../lib/verify/sim/deployment/clients.ts";
import { readEvidence, serversOptions, startServer } from "../virtual_servers.ts";
import { CopiedServer } from "./copied_server.ts";
import {
  addressesDoNotRepeat,
  crashesAndMovesDoNotJump,
  jumpsFromAnyMixture,
} from "./invariants.ts";

const DAY_MS = 86_400_000;

async function findingsOf({ cluster }: CopiedServer): Promise<string[]> {
  const findings = explainSubject("cluster", await cluster.settle(readEvidence(cluster)));
  return findings.map(({ code }) => code).filter((code) => code.includes("copy"));
}

/** Starts the server on a copy in which only the files that `isOld` selects are from an earlier moment. */
async function startOnMixture(server: CopiedServer, isOld: (path: string) => boolean) {
  const [old, , recent] = await server.momentsUnderLoad(3);
  server.machine.stop("kill");
  const files = [...old.entries().filter(([path]) => isOld(path))];
  server.unpack(new Map([...files, ...recent.entries().filter(([path]) => !isOld(path))]));
  server.machine.start();
  await server.untilReady();
}

/** Returns whether a path is in the directory of a replica of the topic. */
function isOfTopic({ machine }: CopiedServer, topic: string) {
  const { hosting } = machine.broker!;
  return (path: string) =>
    hosting.all().some(({ directory, manifest }) =>
      manifest.topic.includes(topic) && path.startsWith(`broker/${directory}/`)
    );
}

Deno.test("a jump mends a queue, a coordinator, the managers or a broker that is older than the rest", async () => {
  for (const part of ["invoices", "__", "manager/", "broker/"]) {
    const server = await CopiedServer.start(1);
    const isOld = part.endsWith("/") ? (path) => path.startsWith(part) : isOfTopic(server, part);
    await startOnMixture(server, isOld);
    await server.assertWorks();
  }
});

Deno.test("messages arrive in a topic that is newer than their coordinator and its jobs", async () => {
  const server = await CopiedServer.start(1);
  const isOfLedger = isOfTopic(server, "ledger");
  await startOnMixture(server, (path) => !isOfLedger(path));
  await server.assertWorks();
});

Deno.test("segments that are older than their marks and the journal need no salvage", async () => {
  const server = await CopiedServer.start(1, { segmentBytes: 2 ** 24 });
  const [old, , recent] = await server.momentsUnderLoad(3);
  server.machine.stop("kill");
  const isAhead = (path: string) => /journal|synced/.test(path);
  server.unpack(
    new Map(
      old.entries().map(([path, bytes]) => [path, isAhead(path) && recent.get(path) || bytes]),
    ),
  );
  server.machine.start();
  await server.untilReady();
  assertEquals(
    server.machine.disk.list("broker").filter((name) => name.startsWith("set-aside")),
    [],
  );
  await server.assertWorks();
});

Deno.test("new jobs run after an interrupted jump from a random mixture of moments", async () => {
  for (const seed of [1, 2]) await jumpsFromAnyMixture(seed);
});

Deno.test("the next start completes the work after a crash in the middle of the jump", async () => {
  const server = await CopiedServer.start(1);
  const { machine, cluster } = server;
  const [files] = await server.momentsUnderLoad(1);
  machine.stop("kill");
  server.unpack(files);
  machine.start();
  await cluster.until("a replica is open", () => machine.broker!.hosting.served().some(() => true));
  machine.stop("kill");
  machine.start();
  await server.untilReady();
  for (const partition of machine.broker!.hosting.partitions()) {
    assertEquals(rangeOf(partition.machine.endOffset), server.offsetRange, partition.label);
  }
  await server.assertWorks();
});

Deno.test("a reader skips nothing of a stream that is empty in the copy, or that the copy lacks", async () => {
  const server = await CopiedServer.start(1);
  const { machine, cluster } = server;
  await cluster.settle(cluster.createTopic("empty"));
  const [copy] = await server.momentsUnderLoad(1);
  machine.stop("kill");
  server.unpack(copy);
  machine.start();
  await server.untilReady();
  const { client } = server.newProgram();
  await cluster.settle(client.createTopic("late"));
  for (const topic of ["empty", "late"]) {
    for (const value of ["x", "y", "z"]) await cluster.settle(client.enqueue(topic, value));
    const losses = [];
    const reader = client.reader(topic, 0, { from: 2, onLoss: (from) => losses.push(from) });
    let records = [];
    while (records.length === 0) ({ records } = await cluster.settle(reader.next()));
    assertEquals([records[0].offset, losses], [server.offsetRange * 1e12, [2]], topic);
  }
});

Deno.test("no address repeats after returns to one moment", () => addressesDoNotRepeat(1));

Deno.test("a running client's job reaches its own queue after a second return to one copy", async () => {
  const server = await CopiedServer.start(1);
  const { machine, cluster } = server;
  const [copy] = await server.momentsUnderLoad(1);
  const returnToCopy = () => {
    machine.stop("kill");
    server.unpack(copy);
    machine.start();
    return server.untilReady();
  };
  await returnToCopy();
  const mail = server.newProgram().client.queue("mail");
  await cluster.settle(mail.add("first"));
  await returnToCopy();
  const { client } = server.newProgram();
  await cluster.settle(client.queue("refunds").add("refund"));
  await cluster.settle(mail.add("second"));
  for (const [name, job] of [["refunds", "refund"], ["mail", "second"]]) {
    const { values } = await cluster.settle(readAll(server.newProgram(), name, 0));
    assertEquals([...values.values()], [JSON.stringify(job)]);
  }
});

Deno.test("crashes and moves cause no jump, and end no lock", () => crashesAndMovesDoNotJump(1));

Deno.test("a broker accepts nothing before its jump, and a later crash causes none", async () => {
  const server = await CopiedServer.start(1);
  const { machine, cluster } = server;
  const { client } = server.newProgram();
  const queue = client.queue("mail");
  await cluster.settle(queue.add("first"));
  const copy = server.moment();
  machine.stop("kill");
  server.unpack(copy);
  // A slow disk leaves the running client time to reach the replica before it has advanced.
  machine.disk.setSlow(20);
  machine.start();
  const added = Promise.all(Array.from({ length: 100 }, async (_, number) => {
    await new Promise<void>((resolve) => cluster.program.clock.after(100 * number, resolve));
    return await queue.add("later").then(
      ({ address }) => Number(/\d+$/.exec(address)),
      () => Infinity,
    );
  }));
  const broker = machine.broker!;
  await cluster.until("the replica is open", () => broker.hosting.partitions().some(() => true));
  const [{ raftGroupId }] = broker.hosting.partitions();
  assertThrows(() => broker.requireReplica(raftGroupId, 1, ServedPartition), Error, "on a copy");
  assertEquals(broker.servedReplica("mail", 0), undefined);
  const offsets = await cluster.settle(added, 300_000);
  assert(Math.min(...offsets) > 1e12 && Math.min(...offsets) < Infinity, offsets.join());
  machine.disk.setSlow(0);
  const range = server.offsetRange;
  machine.stop("lost");
  machine.start();
  await server.untilReady();
  assertEquals(server.offsetRange, range);
});

Deno.test("explain reports a start on a copy for a day, also after a restart", async () => {
  const server = await CopiedServer.start(1);
  const { machine, cluster } = server;
  assertEquals(await findingsOf(server), []);
  await startOnMixture(server, () => false);
  for (const [skippedMs, findings] of [[DAY_MS - 60_000, ["started_on_copy"]], [60_000, []]]) {
    await cluster.settle(machine.stopGracefully());
    machine.jumpClock(skippedMs);
    machine.start();
    await server.untilReady();
    assertEquals(await findingsOf(server), findings);
  }
});

Deno.test("on a file system without reliable file identities, the server only warns", async () => {
  const server = await CopiedServer.start(1);
  server.isReliable = false;
  await startOnMixture(server, () => false);
  assertEquals([server.offsetRange, await findingsOf(server)], [0, ["copy_suspected"]]);
});

Deno.test("a lone server whose --join names another server warns, and recover works", async () => {
  const server = await CopiedServer.start(1);
  const { machine, cluster } = server;
  machine.join = [machine.address, "former:9001"];
  await startOnMixture(server, isOfTopic(server, "invoices"));
  assertEquals([server.offsetRange, await findingsOf(server)], [0, ["copy_suspected"]]);
  await cluster.settle(machine.stopGracefully());
  await server.recover();
  machine.start();
  await server.untilReady();
  await server.assertWorks();
});

Deno.test("recover salvages a managers' log whose oldest files vanished during the copy", async () => {
  const server = await CopiedServer.start(1, { managerSegmentBytes: 2_048 });
  const files = new Map((await server.momentsUnderLoad(4)).at(-1));
  server.machine.stop("kill");
  const snapshots = [...files.keys()].filter((path) => /^manager.*snapshot$/.test(path)).sort();
  assert(snapshots.length > 1);
  files.delete(snapshots[0]);
  server.unpack(files);
  assert(await server.startWithRemedy());
  await server.untilReady();
  await server.assertWorks();
});

Deno.test("one of three servers neither jumps nor accepts recover", async () => {
  const server = await CopiedServer.start(1, serversOptions(3));
  const { machine, cluster } = server;
  await cluster.run(5_000);
  const copy = server.moment();
  machine.stop("kill");
  server.unpack(copy);
  await assertRejects(() => server.recover(), Error, "its cluster also has");
  machine.start();
  await server.untilReady();
  assertEquals([server.offsetRange, await findingsOf(server)], [0, []]);
});

Deno.test("a server that has jumped grows to three, which continue without it", async () => {
  const server = await CopiedServer.start(1);
  const { machine, cluster } = server;
  await startOnMixture(server, (path) => path.startsWith("broker/"));
  for (const number of [2, 3]) startServer(cluster, number);
  await cluster.until(
    "every partition has three voters",
    () =>
      machine.metadata.state.sortedTopics()
        .every(({ partitions }) => partitions.every(({ voters }) => voters.length === 3)),
    300_000,
  );
  await cluster.run(5_000);
  const { client } = server.newProgram();
  machine.stop("kill");
  for (const name of ["old-0", "old-2"]) {
    await cluster.settle(client.queue(name).add("job", { key: "key" }));
  }
  await cluster.settle(client.kv.set("key", "value"));
});
