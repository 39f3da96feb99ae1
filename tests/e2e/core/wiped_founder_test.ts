/** A cluster's first process loses its disk, and a supervisor starts it with its first command line. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { eventually, freeAddress, processes } from "../../../tools/harness/harness.ts";
import { KvCluster } from "../../../tools/harness/kv_cluster.ts";
import { Servers } from "../../../tools/harness/servers.ts";
import { RecordingClients } from "../applications/recording_clients.ts";

/** Without a token, a process on a loopback address does not listen for a recall. */
function tokenFlags(harness): string[] {
  const path = harness.temporaryPath("token");
  Deno.writeTextFileSync(path, "c0ffee".repeat(11).slice(0, 64), { mode: 0o600 });
  return ["--token-file", path];
}

processes.test("a store stays linearizable while its founder is wiped again and again", async (harness) => {
  const token = tokenFlags(harness);
  const cluster = await KvCluster.start(harness, 1, token);
  const firstCommand = cluster.words("k1");
  const ask = async (name, ...words) => {
    const flags = ["--connect", cluster.node(name).address, "--json", ...token];
    return JSON.parse(await harness.runOk(["kv", ...flags, "--", ...words]));
  };
  for (const name of ["k2", "k3"]) {
    const { address } = cluster.plan(name);
    await cluster.restart(name);
    await ask("k1", "member", "add", `${name}=${address}`);
  }
  const clients = new RecordingClients(harness, cluster, token);
  for (let round = 0; round < 3; round += 1) {
    await clients.progress(50);
    await cluster.kill("k1");
    Deno.removeSync(cluster.node("k1").data, { recursive: true });
    const founder = cluster.node("k1").process = harness.start(...firstCommand);
    await founder.line("stderr", /joined the cluster/);
    await eventually("the founder's new identity votes", async () => {
      const { members } = await ask("k1", "status");
      return members.length === 3 && members.every(({ role }) => role === "voter");
    });
  }
  await clients.progress(50);
  await clients.stop();
  await harness.runOk(["check", clients.history, "--model", "kv"]);
});

for (
  const [command, add] of [
    [
      ["atm", "--serve"],
      (address, member) => ["atm", "--connect", address, "member", "add", member],
    ],
    [["manager"], (address, member) => ["cluster", "add-manager", member, "--bootstrap", address]],
  ]
) {
  processes.test(`the wiped founder of ${command[0]} joins its cluster again`, async (harness) => {
    const [token, root] = [tokenFlags(harness), harness.temporaryDirectory()];
    const addresses = [freeAddress(), freeAddress(), freeAddress()];
    const members = addresses.map((address, at) => `n${at}=${address}`);
    const start = (at) =>
      harness.start(
        ...command,
        ...token,
        "--id",
        `n${at}`,
        "--listen",
        addresses[at],
        "--data",
        join(root, `n${at}`),
        "--peers",
        members.slice(0, at + 1).join(),
      );
    const founder = start(0);
    await founder.line("stderr", /bootstrapped the cluster/);
    for (const at of [1, 2]) {
      start(at);
      const [name, ...words] = add(addresses[0], members[at]);
      await harness.runOk(name === "atm" ? [name, ...token, ...words] : [name, ...words, ...token]);
    }
    await founder.kill();
    Deno.removeSync(join(root, "n0"), { recursive: true });
    const { text } = await start(0).line("stderr", /(joined|bootstrapped) the cluster/);
    assertStringIncludes(text, "joined the cluster");
  });
}

/** Grows one server to three, which store a message, and then stops them all and wipes the first. */
async function grownServers(harness) {
  const servers = new Servers(harness);
  const { cluster, addresses } = servers;
  const running = [await servers.started(1, "--id", "s1")];
  await cluster.createTopic("t");
  await cluster.runOk(["produce", "t"], "first\n");
  const backup = harness.temporaryPath("backup");
  await cluster.runOk(["cluster", "backup", backup]);
  const startOthers = () => [2, 3].map((number) => servers.start(number, "--join", addresses[0]));
  running.push(...startOthers());
  await servers.waitForSize(3, 3);
  for (const server of running) await server.kill();
  const data = join(cluster.data, "1");
  Deno.removeSync(data, { recursive: true });
  return { servers, cluster, data, backup, startOthers };
}

processes.test("a server that has founded a second cluster stops, stays stopped, and can be saved", async (harness) => {
  const { servers, cluster, data, startOthers } = await grownServers(harness);
  const second = await servers.started(1, "--id", "s1");
  await cluster.createTopic("t");
  await cluster.runOk(["produce", "t"], "second\n");
  startOthers();
  await second.assertExitsWith(1, "delete the file manager/recalled in its data directory");
  await servers.start(1, "--id", "s1").assertExitsWith(1, "has bootstrapped a second cluster");

  Deno.removeSync(join(data, "manager/recalled"));
  cluster.bootstrap = freeAddress();
  const apart = harness.start(
    "server",
    "--id",
    "s1",
    "--data",
    data,
    "--listen",
    cluster.bootstrap,
  );
  await apart.line("stderr", /registered/);
  await cluster.runOk(["cluster", "backup", harness.temporaryPath("saved")]);
  assertEquals(await cluster.runOk(["consume", "t"]), "second\n");
  await apart.terminate();

  Deno.removeSync(data, { recursive: true });
  await servers.started(1, "--id", "s1", "--join", servers.addresses[1]);
  cluster.bootstrap = servers.addresses[0];
  assertEquals(await cluster.runOk(["consume", "t"]), "first\n");
});

processes.test("a server that holds a restored backup keeps running when the lost site returns", async (harness) => {
  const { servers, cluster, backup, startOthers } = await grownServers(harness);
  const first = await servers.started(1, "--id", "s1");
  await cluster.runOk(["cluster", "restore", backup]);
  await first.kill();
  const others = startOthers();
  await Promise.any(others.map((other) => other.line("stderr", /leader/)));
  const restored = await servers.started(1, "--id", "s1");
  await restored.line("stderr", /another cluster lists this node as its member/);
  await Promise.all(
    others.map((other) => other.line("stderr", /a node of another cluster runs at/)),
  );
  await cluster.runOk(["produce", "t"], "second\n");
  assertEquals(await cluster.runOk(["consume", "t"]), "first\nsecond\n");
  assertEquals(await restored.terminate(), 0);
});

processes.test("a lone server on a loopback address waits for a recall only if it has a token", async (harness) => {
  const servers = new Servers(harness);
  const waits = async (...start) =>
    /for a recall/.test((await servers.started(...start)).text("stderr"));
  assertEquals([await waits(1), await waits(2, ...tokenFlags(harness))], [false, true]);
});

processes.test("a server without --id is recalled, although its first address gave it another name", async (harness) => {
  const servers = new Servers(harness);
  const { cluster, addresses } = servers;
  const [token, data] = [tokenFlags(harness), join(cluster.data, "1")];
  const first = harness.start("server", "--listen", freeAddress(), "--data", data);
  await first.line("stderr", /registered/);
  await first.terminate();
  const moved = await servers.started(1, ...token);
  for (const number of [2, 3]) await servers.started(number, ...token, "--join", addresses[0]);
  await harness.runOk(["cluster", "status", "--wait", "--bootstrap", addresses[0], ...token]);
  await moved.kill();
  Deno.removeSync(data, { recursive: true });
  const { text } = await servers.start(1, ...token).line(
    "stderr",
    /(joined|bootstrapped) the cluster/,
  );
  assertStringIncludes(text, "joined the cluster");
});

processes.test("the old majority reports a recovered server, which keeps running", async (harness) => {
  const servers = new Servers(harness);
  const { cluster, addresses } = servers;
  const all = ["--join", addresses.join()];
  const running = [1, 2, 3].map((number) => servers.start(number, ...all));
  await cluster.ready();
  await servers.waitForSize(3, 3);
  await running[0].terminate();
  await harness.runOk(["recover", join(cluster.data, "1", "manager"), "--accept-loss"]);
  const recovered = servers.start(1);
  await running[1].line("stderr", /a node of another cluster runs at/);
  await recovered.line("stderr", /became leader.*group=metadata/);
  assertEquals(await recovered.terminate(), 0);
});
