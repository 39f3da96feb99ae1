/** These tests cover a cluster that has started closed. */

import { assert, assertEquals } from "@std/assert";
import * as protocol from "../../../lib/protocol/mod.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { ONE_SERVER, PASSWORD, World } from "../../support/backup_world.ts";
import { abandonRestore } from "../../../lib/cli/backup/restore_resumable.ts";
import { restoreIdOfFile } from "../../../lib/cli/backup/restore_summary.ts";
import { backupFile } from "./files.ts";
import { ClusterViews } from "../../../lib/manager/cluster_views.ts";
import { MetadataMachine } from "../../../lib/manager/metadata/machine.ts";
import { clusterState } from "../../../lib/monitor/explain/cluster_state.ts";
import { evidenceOf } from "../../../lib/monitor/explain/evidence.ts";
import { explainSubject } from "../../../lib/monitor/explain/subjects.ts";
import { request } from "../../../lib/verify/sim/deployment/http.ts";
import { limits } from "../../../lib/base/limits.ts";
import { verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";
import { MIN_ITERATIONS } from "../../../lib/consensus/net/handshake/credentials.ts";

async function closedWorld(seed: number): Promise<World> {
  const world = await World.start(seed, { ...ONE_SERVER, hasOtherClients: true });
  await world.burn(true);
  return world;
}

const statusOf = (world: World) =>
  world.ask(protocol.clusterStatusMethod, { consistency: "linearizable" });

Deno.test("an application that arrives before the cluster's id is not told that it has no topics", async () => {
  const views = new ClusterViews({
    startsClosed: true,
    machine: { state: { clusterId: "", version: 0 } },
    leadership: { barrier: () => Promise.resolve() },
    node: { replica: null },
  });
  const call = { principal: { kind: "client" }, caller: { name: "shop" } };
  await rejectsWith("unavailable", () => views.update({ topics: ["mail"], knownVersion: 0 }, call));
});

Deno.test("running and restarted applications wait for the restore, and cannot get in its way", async () => {
  const world = await World.start(1);
  const { client: running } = world;
  await world.ask(protocol.setBackupRoutineMethod, { requestId: "routine", everyMs: 900_000 });
  const saved = await world.settle(
    running.queue("mail").add("saved", { id: "a", delayMs: 30_000 }),
  );
  running.queue("mail").process((job) => `sent ${job.data}`);
  await world.createTopic("stream");
  await world.produce("stream", "read", "unread");
  await world.commit("readers", "stream", 1);
  await world.settle(running.kv.set("saved", "1"));
  const file = await world.backUp();
  await world.burn(true);

  const supervised = async (run) => {
    for (;;) {
      const { client } = world.newProgram();
      try {
        return await run(client);
      } catch (thrown) {
        assertEquals(thrown.code, "unavailable", thrown.message);
        client.close();
      }
    }
  };
  const restarted = Promise.all([
    supervised(async (client) => (await client.queue("mail").add("again", { id: "a" })).address),
    supervised(async (client) => (await client.consumer("readers", ["stream"]).next()).offset),
    supervised((client) => client.kv.set("new", "2").then(() => true)),
  ]);
  await world.cluster.run(40_000);
  await world.interruptRestore(file, "groups.restore_jobs");
  await rejectsWith(
    "invalid_argument",
    () => world.ask(protocol.openClusterMethod, {}),
    "restore has not finished",
  );
  await world.cluster.run(10_000);
  await world.restore(file);
  assertEquals(await world.settle(restarted), [saved.address, 1, true]);
  assertEquals(await world.settle(saved.result()), "sent saved");
});

Deno.test("a cluster stays closed and then open, whatever flag its servers restart with", async () => {
  const world = await closedWorld(2);
  const { deployment } = world.cluster;
  const restart = async (startsClosed) => {
    deployment.options.startsClosed = startsClosed;
    for (const machine of deployment.machines) deployment.crash(machine, "power", 100);
    await world.cluster.run(5_000);
  };
  await restart(false);
  const status = await statusOf(world);
  assertEquals(clusterState(status, false), "trouble");
  assert(
    explainSubject("cluster", evidenceOf(status, {})).some(({ code }) => code === "cluster_closed"),
  );
  await rejectsWith("unavailable", () => world.createTopic("t"), "trilog cluster open");
  const copy = new MetadataMachine();
  copy.restore(deployment.managers[0].metadata.snapshot());
  assert(copy.state.isClosed);
  await world.ask(protocol.openClusterMethod, {});
  await restart(true);
  await world.createTopic("t");
});

Deno.test("HTTP, SQS and Kafka report an outage until even an empty backup has been restored", async () => {
  const world = await closedWorld(3);
  const { sockets } = world.newProgram();
  const [{ address }] = world.cluster.deployment.brokers;
  const http = async (...call) => (await world.settle(request(sockets, address, ...call))).status;
  const sqs = {
    "x-amz-target": "AmazonSQS.ListQueues",
    "content-type": "application/x-amz-json-1.0",
  };
  const answersKafka = async () => {
    const socket = await sockets.connect(address);
    const apiVersions = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0];
    await socket.write(Uint8Array.from(apiVersions));
    return await socket.read(new Uint8Array(4)) !== null;
  };
  const answers = async () => [
    await http("GET /health/ready", ""),
    await http("GET /topics", ""),
    await http("POST /", "{}", sqs),
    await world.settle(answersKafka()),
  ];
  assertEquals(await answers(), [200, 503, 503, false]);
  await world.restore(backupFile());
  await world.cluster.run(1_000);
  assertEquals(await answers(), [200, 200, 200, true]);
});

Deno.test("a program that logs in as a user waits for the restore to bring that user", async () => {
  const world = await World.start(4, { ...ONE_SERVER, hasOtherClients: true });
  const verifiers = verifiersOf(PASSWORD, () => new Uint8Array(16), MIN_ITERATIONS);
  const grants = [{ right: "admin", topics: "*" }];
  await world.ask(protocol.setBackupRoutineMethod, { requestId: "routine", everyMs: 900_000 });
  await world.ask(protocol.addUserMethod, { requestId: "user", user: "app", verifiers, grants });
  await world.cluster.run(500);
  world.logIn("app");
  const mail = world.client.queue("mail");
  await world.settle(mail.process(() => "sent").ready);
  const file = await world.backUp();
  world.user = null;
  await world.burn(true);
  const [{ address }] = world.cluster.deployment.brokers;
  const login = { authorization: `Basic ${btoa(`app:${PASSWORD}`)}` };
  for (let attempt = 0; attempt < 2 * limits.loginAttempts; attempt += 1) {
    const response = request(world.cluster.program.sockets, address, "GET /topics", "", login);
    assertEquals((await world.settle(response)).status, 503);
  }
  await world.cluster.run(10_000);
  await world.restore(file);
  assertEquals(await world.settle(mail.add(1).then((job) => job.result())), "sent");
});

const SHAPES = {
  "separate managers and brokers": {},
  "three servers": { growth: { initialMembers: 3 }, managers: 0, brokers: 3 },
};

for (const [title, shape] of Object.entries(SHAPES)) {
  const name =
    "a worker that connects before the new cluster has an id waits for the whole restore";
  Deno.test(`${name}: ${title}`, async () => {
    const world = await World.start(5, { ...shape, hasOtherClients: true });
    const { cluster, cluster: { deployment } } = world;
    await world.ask(protocol.setBackupRoutineMethod, { requestId: "routine", everyMs: 900_000 });
    await world.createTopic("mail");
    const worker = world.client.work("mail", { group: "mail" });
    const nextJob = worker.next();
    const failures = [];
    nextJob.catch(({ message }) => failures.push(message));
    await cluster.run(1_000);
    const file = await world.backUp();
    deployment.replaceCluster(100, true);
    // Without its first manager, the new cluster cannot be founded.
    await cluster.runTo(cluster.nowMs + 1_000, () => deployment.managers[0].running);
    deployment.crash(deployment.managers[0], "kill", 5_000);
    await cluster.run(8_000);
    await world.interruptRestore(file, "groups.restore_jobs");
    for (const { broker: { process: { mux, directory } } } of deployment.brokers) {
      const isForeign = ({ clusterId }) => (clusterId ?? directory.cluster) !== directory.cluster;
      assertEquals(mux.connections().filter(isForeign), [], "the clients of the lost cluster");
    }
    const { client: restorer } = world.newProgram(protocol.RESTORE_CLIENT_NAME);
    await world.settle(abandonRestore(restorer, restoreIdOfFile(file)));
    await cluster.run(30_000);
    await world.restore(file);
    assertEquals(failures, []);
    await world.settle(world.newProgram().client.queue("mail").add("new"));
    assertEquals((await world.settle(nextJob)).json(), "new");
  });
}
