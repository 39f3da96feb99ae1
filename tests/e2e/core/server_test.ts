/** These tests check `trilog server`, both as a single server and as it grows to three. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { assertAllThere, Feed } from "../feed.ts";
import {
  eventually,
  freeAddress,
  isRunning,
  onUnix,
  processes,
} from "../../../tools/harness/harness.ts";
import { Servers } from "../../../tools/harness/servers.ts";

processes.test("a single server accepts topics at once, serves every kind of client at one address, and keeps its data", async (harness) => {
  const servers = new Servers(harness);
  const { cluster, addresses: [address] } = servers;
  const first = await servers.started(1);
  await cluster.createTopic("t");
  await cluster.runOk(["produce", "t"], "kept\n");
  const page = await fetch(`http://${address}/`, { headers: { accept: "text/html" } });
  assertStringIncludes(await page.text(), "<html");
  const health = await fetch(`http://${address}/health/ready`);
  assertEquals((await health.json()).ready, true);
  const [hostname, port] = address.split(":");
  const kafka = await Deno.connect({ hostname, port: Number(port) });
  // This is an ApiVersions request of version 0.
  await kafka.write(Uint8Array.of(0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 255, 255));
  const answer = new Uint8Array(8);
  await kafka.read(answer);
  kafka.close();
  assertEquals(answer[7], 7, "the number of the request comes back");
  // The server is briefly busy while it creates the coordinator partitions.
  await eventually("a healthy server", async () => {
    return (await cluster.runOk(["cluster", "status"])).startsWith("HEALTHY");
  });
  await first.kill();
  const again = await servers.started(1);
  assertEquals(await cluster.runOk(["consume", "t"]), "kept\n");
  assertEquals(await again.terminate(), 0);
});

processes.test("one server becomes three under load, and then any of them may be killed", async (harness) => {
  const servers = new Servers(harness);
  const { cluster, addresses } = servers;
  const first = await servers.started(1);
  await cluster.createTopic("t", 3);
  const feed = new Feed(cluster, "t");
  await feed.progress(100);
  const second = servers.start(2, "--join", addresses[0]);
  await servers.waitForSize(2, 1);
  const early = await cluster.run(["cluster", "status", "--wait", "--timeout", "5s"]);
  assertEquals(early.code, 1);
  assertStringIncludes(early.stdout.split("\n")[0], "must not fail yet");
  assertStringIncludes(early.stderr, "a third server has to join");
  await feed.progress(100);
  await second.kill();
  await feed.progress(100);
  servers.start(2, "--join", addresses[0]);
  servers.start(3, "--join", addresses[0]);
  await cluster.runOk(["cluster", "status", "--wait"]);
  await servers.waitForSize(3, 3);
  await feed.progress(100);
  await first.line("stderr", /from now on start this server with --join/);
  await first.kill();
  await feed.progress(100);
  await feed.finish();
  cluster.bootstrap = addresses.slice(1).join(",");
  await assertAllThere(cluster, feed.sentCount);
});

processes.test("without the first of two servers, recover resumes from the replica on the second", async (harness) => {
  const servers = new Servers(harness);
  const { cluster, addresses } = servers;
  const quick = ["--heartbeat-interval", "200ms", "--time-to-dead", "1s"];
  const first = await servers.started(1, ...quick);
  await cluster.createTopic("t");
  await cluster.runOk(["produce", "t"], "kept\n");
  const second = servers.start(2, ...quick, "--join", addresses[0]);
  await servers.waitForSize(2, 1);
  await cluster.runOk(["produce", "t"], "copied\n");
  await eventually("the copy to have all", async () => {
    const answer = await fetch(`http://${addresses[0]}/dashboard/raft?subject=t/0&after=`);
    const { nodes } = await answer.json();
    return nodes.length === 2 && nodes[0].last === nodes[1].last;
  });
  await first.kill();
  assertEquals(await second.terminate(), 0);
  const manager = join(cluster.data, "2", "manager");
  await harness.run(["recover", manager, "--accept-loss"]);
  servers.start(2, ...quick);
  cluster.bootstrap = addresses[1];
  await eventually("the first to be given up", async () => {
    // Name the partition, because newly created coordinator partitions have no replica on this
    // server.
    const { code, stdout } = await cluster.run(["cluster", "recover", "t/0", "--accept-loss"]);
    return code === 0 && stdout.includes("continues in epoch 2");
  });
  assertEquals(await cluster.runOk(["consume", "t"]), "kept\ncopied\n");
});

processes.test("three servers with the same command line bootstrap one cluster, and a single-server cluster joins no other", async (harness) => {
  const servers = new Servers(harness);
  const { cluster, addresses } = servers;
  const all = ["--join", addresses.join(",")];
  for (const number of [1, 2, 3]) servers.start(number, ...all);
  await cluster.ready();
  await servers.waitForSize(3, 3);
  await cluster.createTopic("t");
  const apart = freeAddress();
  const alone = ["server", "--listen", apart, "--data", join(cluster.data, "alone")];
  const founder = harness.start(...alone);
  await founder.line("stderr", /registered/);
  assertEquals(await founder.terminate(), 0);
  const wrong = harness.start(...alone, "--join", addresses[0]);
  await wrong.assertExitsWith(1, "this server has already bootstrapped its own cluster");
  Deno.removeSync(join(cluster.data, "alone", "manager"), { recursive: true });
  await harness.start(...alone).assertExitsWith(1, "its manager has none");
});

processes.test("a server with three cores runs three brokers, restarts each separately, and drains them before it uses fewer", async (harness) => {
  const servers = new Servers(harness);
  const { cluster } = servers;
  const alive = (names: readonly string[]) =>
    cluster.until(`${names}`, ({ brokers }) => {
      const found = brokers.filter((broker) => broker.alive).map(({ id }) => id);
      return found.join() === names.join();
    });
  const first = await servers.started(1, "--id", "s", "--cores", "3");
  await alive(["s", "s-2", "s-3"]);
  await cluster.createTopic("t", 6);
  const holders = (await cluster.status()).partitions.flatMap(({ replicas }) => replicas).sort();
  assertEquals(holders, ["s", "s", "s-2", "s-2", "s-3", "s-3"]);
  const feed = new Feed(cluster, "t");
  await feed.progress(100);
  const pidOf = () => Number(Deno.readTextFileSync(join(cluster.data, "1", "broker-2", "lock")));
  const killed = pidOf();
  Deno.kill(killed, "SIGKILL");
  await first.line("stderr", /being restarted.*s-2/);
  // The process id file is briefly empty.
  const last = await eventually("another process", () => {
    const pid = pidOf();
    return pid > 0 && pid !== killed ? pid : null;
  });
  await feed.progress(100);
  await first.kill();
  await eventually("the end of its cores", () => !isRunning(last));
  const fewer = servers.start(1, "--cores", "1");
  for (const left of [/has left.*s-2/, /has left.*s-3/]) await fewer.line("stderr", left);
  await alive(["s"]);
  await feed.progress(100);
  await feed.finish();
  await assertAllThere(cluster, feed.sentCount);
  const parts = [...Deno.readDirSync(join(cluster.data, "1"))].map(({ name }) => name);
  assertEquals(parts.sort(), ["broker", "manager"]);
  assertEquals(await fewer.terminate(), 0);
});

onUnix.test("a server starts in a directory that others may write to, and warns of it", async (harness) => {
  const data = harness.temporaryDirectory();
  Deno.chmodSync(data, 0o777);
  const server = harness.start("server", "--listen", "127.0.0.1:0", "--data", data);
  await server.line("stderr", /another user could replace the data.*chmod 700/);
  await server.line("stderr", /registered/);
});
