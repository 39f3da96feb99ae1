/**
 * These tests return a lone server to earlier states of its disk, which it cannot notice. Its fencing
 * tokens must rise all the same, while an ordinary restart must end no lock and no watch.
 */

import { assert, assertEquals } from "@std/assert";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../lib/base/levels.ts";
import { limits } from "../../lib/base/limits.ts";
import { rejectsWith } from "../support/refusals.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

// The oracles would report the entries that a return to a snapshot loses.
const LONE = { managers: 1, brokers: 1, hasOracles: false };

for (let seed = 1; seed <= 4; seed += 1) {
  Deno.test(`tokens rise across every return to a snapshot (seed ${seed})`, async () => {
    const cluster = await VirtualCluster.start(seed, LONE);
    const { random, deployment: { brokers: [machine] }, program: { client: { kv } } } = cluster;
    const take = async () =>
      (await cluster.settle(kv.set("lock", "me", { ttlMs: 1_000 + random.below(3_000) })))
        .revision;
    let highest = await take();
    const snapshots = [];
    for (let step = 0; step < 16; step += 1) {
      machine.stop(random.pick(["kill", "power"]));
      snapshots.push(machine.disk.snapshotState());
      machine.disk.restoreState(random.pick(snapshots));
      await cluster.run(random.below(4_000));
      machine.start();
      await cluster.run(random.below(2_000));
      for (let count = random.below(4); count > 0; count -= 1) {
        const token = await take();
        assert(token > highest, `the token ${token} follows ${highest}`);
        highest = token;
      }
    }
  });
}

Deno.test("a watcher of a lost history is told so, even if a key expires at the start", async () => {
  const cluster = await VirtualCluster.start(1, LONE);
  const { deployment: { brokers: [machine] }, program: { client: { kv } } } = cluster;
  await cluster.settle(kv.set("lock", "me", { ttlMs: 1_000 }));
  machine.disk.flush();
  const snapshot = machine.disk.snapshotState();
  const lost = await cluster.settle(kv.set("mode", "on"));
  machine.stop("kill");
  machine.disk.restoreState(snapshot);
  await cluster.run(2_000);
  machine.start();
  await cluster.run(5_000);
  assertEquals(await cluster.settle(kv.get("lock")), null);
  const watch = () => cluster.settle(kv.changes("", { after: lost.revision }));
  await rejectsWith("changes_forgotten", watch);
});

Deno.test("a lock and a watch of a lone server survive its restarts", async () => {
  const cluster = await VirtualCluster.start(1, LONE);
  const { deployment: { brokers: [machine] }, program: { client: { kv } } } = cluster;
  const { revision: token } = await cluster.settle(kv.set("lock", "me", { ttlMs: 600_000 }));
  const written = [];
  for (const kind of ["kill", "power", "kill"]) {
    machine.stop(kind);
    await cluster.run(1_000);
    machine.start();
    for (const _ of [1, 2]) {
      const fence = { key: "lock", token };
      written.push((await cluster.settle(kv.set("mode", kind, { fence }))).revision);
    }
    assertEquals(written.at(-1), written.at(-2) + 1, "only a start leaves a gap");
  }
  const { changes } = await cluster.settle(kv.changes("", { after: token }));
  assertEquals(changes.map(({ revision }) => revision), written);
});

for (const level of [SERVED_LEVEL, HIGHEST_LEVEL]) {
  Deno.test(`a watch of a quiet key passes evicted changes after a clean stop at level ${level}`, async () => {
    const sizes = {
      segmentBytes: 64 * 1024 * 1024,
      journalBytes: 64 * 1024 * 1024,
      limits: { checkpointLogBytes: 1024 * 1024 },
    };
    const cluster = await VirtualCluster.start(1, { ...LONE, ...sizes }, level);
    const { deployment: { brokers: [machine] }, program: { client: { kv } } } = cluster;
    const { revision } = await cluster.settle(kv.set("quiet", "1"));
    const large = new Uint8Array(limits.valueBytes);
    for (let count = 0; count < 10; count += 1) await cluster.settle(kv.set("busy", large));
    await cluster.run(3_000);
    await cluster.settle(machine.broker.stop());
    machine.stop("kill");
    machine.start();
    await cluster.settle(kv.set("quiet", "2"));
    const { changes } = await cluster.settle(kv.changes("quiet", { after: revision }));
    assertEquals(changes.map((change) => change.text()), ["2"]);
  });
}
