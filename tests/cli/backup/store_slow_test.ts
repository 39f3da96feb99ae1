/** These tests back up and restore the key-value store of a cluster on virtual time. */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { checkRestorable, RESTORE_LIMITS } from "../../../lib/cli/backup/restore_plan.ts";
import { abandonKeys, ResumableRestore } from "../../../lib/cli/backup/restore_resumable.ts";
import { restoreIdOfFile } from "../../../lib/cli/backup/restore_summary.ts";
import { StoreRestore } from "../../../lib/client/store/store_backup.ts";
import { COORDINATOR_TOPIC, STORE_PARTITION } from "../../../lib/protocol/mod.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { backupFile, keyEntry, keysParts, topicPart } from "./files.ts";
import { PASSWORD, World } from "../../support/backup_world.ts";
import { MIN_ITERATIONS } from "../../../lib/consensus/net/handshake/credentials.ts";
import { verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";

const SMALL = { managers: 1 };
const CLOSED = "closed until `trilog cluster restore` has finished";
/** Two values of this size do not share a page. */
const LARGE = "x".repeat(300_000);

async function contents(world: World): Promise<Record<string, string>> {
  const { entries } = await world.settle(world.client.kv.list());
  return Object.fromEntries(entries.map((entry) => [entry.key, entry.text().slice(0, 8)]));
}

function threePages(): string {
  return backupFile(
    ...keysParts(9, ...["a", "b", "c"].map((key) => [keyEntry(key)])),
    topicPart("t"),
  );
}

/** Kills a restore when the first page of keys is stored. */
async function interrupted(world: World, file: string): Promise<void> {
  const { process } = world.startRestore(file, RESTORE_LIMITS, ({ process }) => process.kill());
  await world.cluster.until("the restore is killed", () => !process.alive);
}

for (const losesLeader of [false, true]) {
  Deno.test(`a backup has the store as of one revision${losesLeader ? ", despite a failover" : ""}`, async () => {
    const world = await World.start(1, SMALL);
    const { client: { kv }, cluster } = world;
    for (const key of ["b", "c", "d"]) await world.settle(kv.set(key, LARGE));
    let isWriting = true;
    const writing = (async () => {
      for (let round = 0; isWriting; round += 1) {
        for (const key of ["a", "z"]) await kv.set(key, String(round));
      }
    })();
    await cluster.run(100);
    let pages = 0;
    const backup = world.startBackup({
      onBatch({ process }) {
        if (++pages > 1) return;
        const leader = cluster.deployment.brokers.find(({ broker }) =>
          broker!.servedReplica(COORDINATOR_TOPIC, STORE_PARTITION)?.replica.isLeader
        )!;
        if (losesLeader) cluster.deployment.crash(leader, "kill", 1_000);
        process.pause();
        cluster.scheduler.after(200, "the backup resumes", () => process.resume());
      },
    });
    assertEquals(await world.settle(backup.done), { topics: 0, messages: 0, keys: 5 });
    await cluster.run(1_000);
    isWriting = false;
    await world.settle(writing);
    assertEquals(pages, losesLeader ? 4 : 3);
    const restored = await World.restored(backup.file);
    const { a, z, ...others } = await contents(restored);
    assert([0, 1].includes(Number(a) - Number(z)), `a is ${a} and z is ${z}`);
    assert(Number((await contents(world)).z) > Number(z) + 1);
    assertEquals(Object.keys(others), ["b", "c", "d"]);
    const revisionIn = async (one: World) => (await one.settle(one.client.kv.get("c")))!.revision;
    assertEquals(await revisionIn(restored), await revisionIn(world));
  });
}

Deno.test("a restored lock keeps its expiry time, but its token is void", async () => {
  const world = await World.start(1, SMALL);
  const { kv, clock } = world.client;
  // The revision shows a clock that was far ahead.
  const token = (clock.wallMs() + 1e9) * 1_000;
  const expiresAtMs = clock.wallMs() + 600_000;
  const entries = [keyEntry("locks/a", token, expiresAtMs), keyEntry("locks/old", 1, 1)];
  const { restore, done } = world.startRestore(backupFile(...keysParts(token, entries)));
  await world.settle(done);
  assertEquals(restore.warnings, ["the restore omits 1 key that had expired or already existed"]);
  const [lock, ...others] = (await world.settle(kv.list())).entries;
  assertEquals([lock.key, lock.expiresAtMs, others], ["locks/a", expiresAtMs, []]);
  assert(lock.revision > token + 1e8);
  const fence = { key: "locks/a", token };
  await rejectsWith("fenced", () => world.settle(kv.set("x", "1", { fence })));
  await rejectsWith("changes_forgotten", () => world.settle(kv.changes("", { after: token })));
});

Deno.test("the store is closed until an interrupted restore is resumed, and is loaded only once", async () => {
  const world = await World.start(1, SMALL);
  const { kv } = world.client;
  const file = threePages();
  await interrupted(world, file);
  const options = { timeoutMs: 500 };
  const requests = [
    () => kv.get("a", options),
    () => kv.set("c", "early", { requestId: "early", ...options }),
  ];
  for (const request of requests) {
    await rejectsWith("unavailable", () => world.settle<unknown>(request()), CLOSED);
  }
  await rejectsWith("unavailable", () => world.settle(kv.changes("", { after: 0, ...options })));
  assert((await world.warningsOfBackup()).some((text) => text.includes("store is omitted")));
  const other = backupFile(...keysParts(1, [keyEntry("x")]));
  await rejectsWith(
    "key_exists",
    () => world.settle(world.startRestore(other).done),
    "another file",
  );
  assertEquals(await world.settle(abandonKeys(world.client, restoreIdOfFile(other))), false);
  for (const broker of world.cluster.deployment.brokers) {
    world.cluster.deployment.crash(broker, "power", 100);
  }
  await world.settle(world.startRestore(file).done);
  assertEquals(await contents(world), { a: "a", b: "b", c: "c" });

  await world.settle(kv.delete("b"));
  const again = world.startRestore(file);
  await world.settle(again.done);
  assertEquals(await contents(world), { a: "a", c: "c" });
});

Deno.test("a restore keeps the keys that a store has, and can be abandoned", async () => {
  const world = await World.start(1, SMALL);
  const { client, client: { kv } } = world;
  const file = threePages();
  await world.settle(kv.set("session", "1", { ttlMs: 600_000 }));
  await interrupted(world, file);
  assertEquals(await world.settle(abandonKeys(client, restoreIdOfFile(file))), true);
  assertEquals(await contents(world), { session: "1" });

  const { revision } = await world.settle(kv.set("own", "2"));
  await rejectsWith(
    "key_exists",
    () => world.settle(world.startRestore(file).done),
    "--without-keys",
  );
  const backup = checkRestorable(file);
  const withoutKeys = { ...backup, store: { ...backup.store!, keys: 0 } };
  await world.settle(new ResumableRestore(client, withoutKeys, { add() {} }).run());
  assertEquals(await contents(world), { own: "2", session: "1" });
  assert(await world.settle(kv.revision()) > revision + 1_000);
});

Deno.test("a backup without a store raises the revision of an existing store, and creates none", async () => {
  const world = await World.start(1, SMALL);
  const { kv, clock } = world.client;
  await world.settle(world.startRestore(backupFile()).done);
  assertEquals(
    world.cluster.deployment.metadata!.topics.get(COORDINATOR_TOPIC)?.partitions[STORE_PARTITION],
    undefined,
  );
  const startMs = clock.wallMs();
  const { revision } = await world.settle(kv.set("a", "1"));
  const { changes } = await world.settle(kv.changes("", { after: 0 }));
  assertEquals(changes.map((change) => change.revision), [revision]);
  // The simulated servers' clocks differ from the client's by less than this.
  assert(revision > (startMs - 3_600_000) * 1_000);
  await world.settle(sleep(clock, 5_000));
  await world.settle(world.startRestore(backupFile()).done);
  assert(await world.settle(kv.revision()) > revision + 4e6);
});

Deno.test("restored keys stay closed until the restored users protect them", async () => {
  const world = await World.start(1, SMALL);
  const verifiers = verifiersOf(PASSWORD, () => new Uint8Array(16), MIN_ITERATIONS);
  const user = (name: string, topics: string) =>
    ({
      kind: "user",
      user: { name, verifiers, grants: [{ right: "admin", topics }], createdAtMs: 0 },
    }) as const;
  const users = [user("root", "*"), user("app", "kv:a")];
  const entries = [keyEntry("a")];
  const file = backupFile(...keysParts(1, entries), ...users);
  // These are the steps of a run that dies just before it adds the users.
  const store = new StoreRestore(world.client, restoreIdOfFile(file));
  await world.settle(store.begin({ revision: 1, keys: 1 }, false));
  await world.settle(store.load([entries], () => {}));
  await world.settle(store.finish(1, true));
  const read = (key: string) => world.settle(world.client.kv.get(key, { timeoutMs: 2_000 }));
  await rejectsWith("unavailable", () => read("a"), CLOSED);

  await world.settle(world.startRestore(file).done);
  await world.cluster.run(1_000);
  world.logIn("app");
  assertEquals((await read("a"))!.text(), "a");
  await rejectsWith("not_authorized", () => read("b"));
});
