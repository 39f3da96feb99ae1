/** These tests check what happens when a member's address is taken by an empty or a foreign node. */

import { assertEquals } from "@std/assert";
import { eventually, sleep } from "../../../tools/harness/waiting.ts";
import { balance, Cluster, failure, newAddress, pay } from "./cluster.ts";

const hasConflict = (node) => /^trilog_cluster_conflict 1$/m.test(node.metrics());
const voters = (node) => node.status().members.filter(({ role }) => role === "voter").length;

/** Grows a cluster from `a`, and returns the options with which that member first started. */
async function grow(cluster, log = undefined) {
  const first = { peers: { a: cluster.peers.a } };
  const a = await cluster.start("a", undefined, { ...first, bootstrap: true, log });
  await a.propose(pay(5));
  for (const name of "bc") {
    await cluster.start(name);
    await a.addMember(name, cluster.peers[name]);
  }
  await eventually("three voters", () => voters(cluster.nodes.c) === 3);
  return first;
}

async function wipe(cluster, name) {
  await cluster.nodes[name].stop();
  Deno.removeSync(`${cluster.root}/${name}`, { recursive: true });
}

Deno.test("a wiped founder that lists only itself rejoins, and was warned to complete its list", async () => {
  await using cluster = new Cluster("abc");
  const lines = [];
  const first = await grow(cluster, (line) => lines.push(line));
  await eventually(
    "the warning",
    () => lines.some((line) => /all members as its peers.*a=.*b=.*c=/.test(line)),
  );
  for (const bootstrap of [undefined, false]) {
    await wipe(cluster, "a");
    const a = await cluster.start("a", undefined, {
      ...first,
      bootstrap,
      log: (line) => lines.push(line),
    });
    assertEquals(await eventually("a read", () => a.read(balance)), 5);
    await eventually("its vote", () => voters(a) === 3 && a.status().members.length === 3);
  }
  const lists = lines.flatMap((line) => /peers="?([^"\s]+)/.exec(line)?.[1] ?? []);
  const complete = Object.entries(cluster.peers).map((peer) => peer.join("="));
  assertEquals(lists.join().split(",").filter((peer) => !complete.includes(peer)), []);
});

Deno.test("a new lone member has founded its cluster when its start has returned", async () => {
  await using cluster = new Cluster("a");
  const a = await cluster.start("a");
  assertEquals(voters(a), 1);
});

Deno.test("a founder that has missed its recall stops, and its error's steps save its writes", async () => {
  await using cluster = new Cluster("abc");
  const first = await grow(cluster);
  for (const name of "bc") await cluster.nodes[name].stop();
  await wipe(cluster, "a");
  const second = await cluster.start("a", undefined, { ...first, bootstrap: true });
  await second.propose(pay(7));
  for (const name of "bc") await cluster.start(name);
  const { message } = await failure(second.closed, "wrong_cluster", "delete the file recalled");
  await failure(cluster.start("a", undefined, first), "wrong_cluster", message);
  Deno.removeSync(`${cluster.root}/a/recalled`);
  const apart = await cluster.start("a", undefined, { peers: { a: newAddress() } });
  assertEquals([await apart.read(balance), await cluster.nodes.b.read(balance)], [7, 5]);
});

Deno.test("a recall never stops a member that has company", async () => {
  await using old = new Cluster("abc");
  await old.startAll();
  await old.nodes.a.propose(pay(5));
  await old.nodes.a.stop();
  await using reused = new Cluster("axy");
  reused.peers.a = old.peers.a;
  const spare = { ...reused.peers, a: newAddress() };
  // The new cluster forms out of reach, and its member then moves to the reused address.
  await reused.startAll(undefined, { peers: spare });
  await reused.nodes.a.propose(pay(7));
  const a = await reused.restart("a");
  await eventually("both sides report it", () => hasConflict(a) && hasConflict(old.nodes.b));
  await sleep(1_500);
  assertEquals([await a.read(balance), await old.nodes.b.read(balance)], [7, 5]);
});

Deno.test("a node under another name ignores a recall", async () => {
  await using old = new Cluster("abc");
  await old.startAll();
  await old.nodes.a.propose(pay(5));
  await old.nodes.a.stop();
  await using other = new Cluster("z");
  other.peers.z = old.peers.a;
  const z = await other.start("z");
  await z.propose(pay(7));
  assertEquals([await z.read(balance), hasConflict(z)], [7, false]);
});

Deno.test("a member that once ran alone stops if its peers belong to another cluster", async () => {
  await using cluster = new Cluster("bc");
  await cluster.startAll();
  await cluster.nodes.b.propose(pay(5));
  const peers = { a: newAddress() };
  await (await cluster.start("a", undefined, { peers, bootstrap: true })).propose(pay(7));
  await cluster.nodes.a.stop();
  const started = cluster.start("a", undefined, { peers: { ...peers, ...cluster.peers } });
  await failure(
    started.then(({ closed }) => closed),
    "wrong_cluster",
    "has already bootstrapped its own cluster",
  );
});

Deno.test("members with bootstrap: false start no cluster, even if all of them are empty", async () => {
  await using cluster = new Cluster("ab");
  const lines = [];
  await cluster.start("a", undefined, { log: (line) => lines.push(line) });
  const b = await cluster.start("b", undefined, { bootstrap: false });
  await eventually(
    "the refusal",
    () => lines.some((line) => /Cannot prepare node: it may not bootstrap/.test(line)),
  );
  await failure(b.propose(pay(1), { timeoutMs: 200 }), "unavailable", "option bootstrap is false");
  await failure(
    cluster.start("a", undefined, { bootstrap: "no" }),
    "invalid_argument",
    "true or false",
  );
});

Deno.test("a member that lists only itself has other members only with the option bootstrap", async () => {
  await using cluster = new Cluster("ab");
  const first = { peers: { a: cluster.peers.a } };
  const lone = await cluster.start("a", undefined, first);
  await lone.propose(pay(5));
  await failure(lone.addMember("b", cluster.peers.b), "invalid_argument", "list all members");
  assertEquals(lone.status().members.length, 1);
  const a = await cluster.restart("a");
  await cluster.start("b");
  await eventually("b votes", async () => await a.addMember("b", cluster.peers.b) === "voter");
  await a.stop();
  await failure(cluster.start("a", undefined, first), "invalid_argument", "list all members");
  const again = await cluster.start("a", undefined, { ...first, bootstrap: false });
  assertEquals(await eventually("a read", () => again.read(balance)), 5);
});
