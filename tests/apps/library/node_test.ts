/** These tests run nodes of the library in this process, on real sockets and files. */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { copySync, existsSync } from "@std/fs";
import { TrilogError } from "../../../lib/base/errors.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { until } from "../../consensus/net/helpers.ts";
import { balance, Cluster, failure, newAddress, pay } from "./cluster.ts";
import { Bank, bankWith, BankWithFee, BankWithRetroactiveFee } from "./machines.ts";

Deno.test("any member proposes and reads, and a wiped one and a new one catch up from a snapshot", async () => {
  await using cluster = new Cluster("abc");
  const leaders = [];
  const nodes = await cluster.startAll(undefined, {
    onLeader: ({ leader }) => leaders.push(leader),
  });
  const first = await nodes[0].propose(pay(1), { id: "first" });
  for (let count = 2; count <= 120; count += 1) {
    assertEquals(await nodes[count % 3].propose(pay(1)), { balance: count, receipt: count });
    assertEquals(await nodes[(count + 1) % 3].read(balance), count);
  }
  await until(() => leaders.includes(nodes[0].status().leader));
  assertStringIncludes(nodes[0].metrics(), "# TYPE trilog_");
  // Each stop takes a checkpoint, which lets the log before the previous one go.
  for (const name of "abab") await (await cluster.restart(name)).propose(pay(0));
  await nodes[2].stop();
  Deno.removeSync(`${cluster.root}/c`, { recursive: true });
  let restores = 0;
  const c = await cluster.start(
    "c",
    bankWith({
      restore(items) {
        restores += 1;
        Bank.prototype.restore.call(this, items);
      },
    }),
  );
  assertEquals([await c.read(balance), restores], [120, 1]);
  await until(() => c.status().role === "follower");
  cluster.peers.d = newAddress();
  const d = await cluster.start("d");
  assertEquals(await c.addMember("d", cluster.peers.d), "voter");
  await d.removeMember("a");
  await failure(cluster.nodes.a.closed, "superseded");
  assertEquals(await d.propose(pay(1), { id: "first" }), first);
  await failure(d.propose(pay(2), { id: "first" }), "invalid_argument", "another command");
  assertEquals(await d.read(balance), 120);
  assertEquals(d.status().members.map(({ name }) => name), ["b", "c", "d"]);
});

Deno.test("new rules begin at the upgrade, which needs every member, and old code then stops", async () => {
  await using cluster = new Cluster("abc");
  await (await cluster.startAll())[0].propose(pay(10));
  const withFee = () => new BankWithFee();
  const [a] = [await cluster.restart("a", withFee), await cluster.restart("b", withFee)];
  await failure(a.upgrade(), "unsupported_version", "c knows only version 1");
  await failure(cluster.nodes.c.upgrade(), "unsupported_version", "c knows only version 1");
  await cluster.nodes.c.stop();
  // Each failed dial lengthens the backoff.
  for (let call = 0; call < 7; call += 1) {
    await failure(a.upgrade(), "unavailable", "c does not answer");
  }
  assertEquals((await a.propose(pay(10))).balance, 20);
  const c = await cluster.start("c", withFee);
  assertEquals(await a.upgrade(), 2);
  await c.propose(pay(10));
  assertEquals(await c.read(balance), 29);
  await failure(cluster.restart("c"), "unsupported_version", "the cluster is at version 2");
});

Deno.test("a new cluster begins at its machine's version", async () => {
  await using cluster = new Cluster("a");
  const node = await cluster.start("a", () => new BankWithFee());
  assertEquals([(await node.propose(pay(10))).balance, node.status().version], [9, 2]);
});

Deno.test("changed rules rewrite nothing after a stop, and are refused after a crash", async () => {
  await using cluster = new Cluster("a", 2 ** 20);
  const node = await cluster.start("a");
  await node.propose(pay(100));
  await until(() => existsSync(`${cluster.root}/a/replay-mark`));
  const crashed = { directory: `${cluster.root}/crashed` };
  copySync(`${cluster.root}/a`, crashed.directory);
  const changed = () => new BankWithRetroactiveFee();
  assertEquals(await (await cluster.restart("a", changed)).read(balance), 100);
  await cluster.nodes.a.stop();
  await failure(
    cluster.start("a", changed, crashed),
    "replay_differs",
  );
  assertEquals(await (await cluster.start("a", undefined, crashed)).read(balance), 100);
});

Deno.test("a start that fails during its replay leaves no rejection unhandled", async () => {
  await using cluster = new Cluster("a", 2 ** 20);
  await (await cluster.start("a")).propose(pay(100));
  await until(() => existsSync(`${cluster.root}/a/replay-mark`));
  const crashed = { directory: `${cluster.root}/crashed` };
  copySync(`${cluster.root}/a`, crashed.directory);
  await cluster.nodes.a.stop();
  // The node has then released everything before the start looks at it again.
  const { after } = systemClock;
  systemClock.after = (ms, run) => after.call(systemClock, ms === 10 ? 500 : ms, run);
  try {
    const changed = () => new BankWithRetroactiveFee();
    await failure(cluster.start("a", changed, crashed), "replay_differs");
  } finally {
    systemClock.after = after;
  }
});

Deno.test("a release that restores another state than was stored is refused", async () => {
  await using cluster = new Cluster("a");
  const summed = {
    checksum() {
      return balance(this) ?? 0;
    },
  };
  await (await cluster.start("a", bankWith(summed))).propose(pay(100));
  const forgetful = bankWith({ ...summed, restore: (items) => void [...items] });
  await failure(cluster.restart("a", forgetful), "replay_differs", "Cannot restore");
  assertEquals(await (await cluster.start("a", bankWith(summed))).read(balance), 100);
});

Deno.test("a member that catches up under changed rules shows nothing of it", async () => {
  await using cluster = new Cluster("abc", 2 ** 20);
  const [a, , c] = await cluster.startAll();
  await c.read(balance);
  await c.stop();
  await a.propose(pay(100));
  const changed = cluster.start("c", () => new BankWithRetroactiveFee());
  await assertRejects(async () => await (await changed).read(balance), TrilogError);
  await failure(changed.then(({ closed }) => closed), "diverged");
});

/** Its `apply` throws halfway if `fails` says so. */
const failing = (fails) =>
  bankWith({
    apply(command, context) {
      if (!fails(command)) return Bank.prototype.apply.call(this, command, context);
      this.balances.set("ann", 666);
      throw new RangeError("the database is full");
    },
  });

Deno.test("a throw on all members reaches the proposer, and the cluster goes on", async () => {
  await using cluster = new Cluster("abc");
  for (const node of await cluster.startAll(() => failing(({ cents }) => cents === 13))) {
    const error = await failure(node.propose(pay(13)), "apply_failed", "the database is full");
    assert(error.cause instanceof RangeError && error.outcomeUnknown);
    assertEquals(await node.read(balance), 666);
  }
});

Deno.test("a member that throws alone shows and stores nothing of it, and heals at its restart", async () => {
  for (const role of ["leader", "follower"]) {
    await using cluster = new Cluster("abc");
    let broken = null;
    const nodes = await cluster.startAll((name) => failing(() => name === broken));
    await nodes[0].propose(pay(1));
    await until(() => nodes.every((node) => node.status().sequence === 1));
    const victim = nodes.find((node) => node.status().role === role);
    broken = victim.status().name;
    assertEquals((await nodes.find((node) => node !== victim).propose(pay(1))).balance, 2);
    await assertRejects(() => victim.read(balance), TrilogError);
    await failure(victim.closed, "diverged");
    assertEquals(await (await cluster.start(broken)).read(balance), 2);
  }
});

Deno.test("a follower gets results that exceed a frame together, and a leader removes itself", async () => {
  await using cluster = new Cluster("abc", 2 ** 20);
  const nodes = await cluster.startAll(() => bankWith({ apply: (length) => "x".repeat(length) }));
  await nodes[0].propose(0);
  const withRole = (role) => nodes.find((node) => node.status().role === role);
  const lengths = Array.from({ length: 9 }, (_, at) => 1_000_000 + at);
  const results = await Promise.all(lengths.map((length) => withRole("follower").propose(length)));
  assertEquals(results.map(({ length }) => length), lengths);
  await until(() => withRole("leader") !== undefined);
  const leader = withRole("leader");
  await leader.removeMember(leader.status().name);
  await failure(leader.closed, "superseded");
});

Deno.test("a checkpoint with more than 64 MiB of recent results is restored", async () => {
  await using cluster = new Cluster("a", 2 ** 20);
  let applied = 0;
  const machine = bankWith({ apply: () => (applied += 1, "x".repeat(1_000_000)) });
  const node = await cluster.start("a", machine);
  await Promise.all(Array.from({ length: 68 }, () => node.propose(null, { timeoutMs: 60_000 })));
  await (await cluster.restart("a", machine)).read(balance);
  assertEquals(applied, 68);
});

Deno.test("values are copied at once, and those that JSON would change are refused", async () => {
  await using cluster = new Cluster("a");
  const node = await cluster.start(
    "a",
    bankWith({ apply: (command) => command === "set" ? new Set() : command }),
  );
  const command = { text: "\ud800 é\0", list: [null, 1.5] };
  const [expected, proposed] = [structuredClone(command), node.propose(command)];
  command.list.pop();
  assertEquals([await proposed, await node.propose(undefined)], [expected, undefined]);
  command.list.push(command);
  const refused = {
    "command.a[0] is an instance of Date": { a: [new Date(0)] },
    "command.a is NaN": { a: NaN },
    "command[0] is undefined": [undefined],
    "is a bigint": 1n,
    "contains itself": command,
  };
  for (const [text, value] of Object.entries(refused)) {
    await failure(node.propose(value), "invalid_argument", text);
  }
  await failure(node.propose("é".repeat(600_000)), "value_too_large", "the limit is 1048576");
  await failure(node.propose("set"), "apply_failed", "the result is an instance of Set");
  await failure(node.read(() => Promise.resolve()), "invalid_argument", "synchronous");
  (await node.read((bank) => bank.balances)).set("ann", 1);
  assertEquals([await node.read(balance), node.status().sequence], [undefined, 3]);
});

Deno.test("a failed start names its cause, and leaves the port and the directory free", async () => {
  await using cluster = new Cluster("a");
  const bad = {
    "option token": { token: undefined },
    "option dir:": { dir: "x" },
    "one of the peers": { name: "z" },
    "option peers": { peers: [] },
    "not its path": { tls: { ca: "ca.pem" } },
    "option electionTimeoutMs": { electionTimeoutMs: "1s" },
  };
  for (const [text, options] of Object.entries(bad)) {
    await failure(cluster.start("a", undefined, options), "invalid_argument", text);
  }
  await failure(
    cluster.start("a", bankWith({ async apply() {} })),
    "machine_failed",
    "synchronous",
  );
  await failure(cluster.start("a", Bank), "machine_failed", "its factory");
  const node = await cluster.start("a");
  await node.propose(pay(1));
  let created = 0;
  const counting = () => (created += 1, new Bank());
  await failure(cluster.start("a", counting), "address_in_use");
  await failure(cluster.start("a", counting, { listen: newAddress() }), "data_directory_locked");
  assertEquals(created, 0);
  await failure(
    cluster.restart("a", bankWith({ restore: (items) => items.missing() })),
    "machine_failed",
    "restore",
  );
  await failure(node.propose(pay(1)), "shutting_down");
  const unsaveable = await cluster.start("a", bankWith({ snapshot: () => ({}) }));
  await unsaveable.propose(pay(1));
  await failure(unsaveable.stop(), "machine_failed", "iterable");
  assertEquals(await (await cluster.start("a")).read(balance), 2);
});
