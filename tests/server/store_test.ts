/** These tests use the key-value store of a cluster on virtual time. */

import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { StorePartitionMachine } from "../../lib/apps/kv/partition_machine.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { openDataDirectory } from "../../lib/consensus/storage/directory/identity.ts";
import { startBroker } from "../../lib/server/broker.ts";
import { opening, openLog, storeSnapshot } from "../consensus/storage/fixtures.ts";
import { JournalDisk } from "../consensus/storage/journal_disk.ts";
import { SecuredCluster } from "../protocol/access/secured_cluster.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const codeOf = async (work: Promise<unknown>) =>
  (await assertRejects(() => work, TrilogError)).code;

Deno.test("store: conditions, fences, renewals and watches work on three brokers", async () => {
  const cluster = await VirtualCluster.start(1);
  const { kv } = cluster.program.client;
  await cluster.settle((async () => {
    const lock = await kv.set("locks/a", "me", { ifRevision: 0, ttlMs: 500 });
    const fence = { key: "locks/a", token: lock.revision };
    assertEquals(await codeOf(kv.set("locks/a", "you", { ifRevision: 0 })), "revision_differs");
    const { revision } = await kv.set("app/x", { n: 1 }, { fence });
    assertEquals((await kv.get("app/x"))!.json(), { n: 1 });
    assertEquals(await kv.renew("locks/a", { ttlMs: 900, ifRevision: fence.token }), lock);
    const { value: change } = await kv.watch("locks/a", { after: revision, exact: true }).next();
    assertEquals([change.type, change.revision], ["expire", revision + 1]);
    assertEquals(await codeOf(kv.delete("app/x", { fence })), "fenced");
    assertEquals((await kv.list()).entries.map(({ key }) => key), ["app/x"]);
  })());
});

Deno.test("store: a grant covers only its keys, and grants for topics cover none", () =>
  SecuredCluster.run(async (cluster) => {
    const app = (await cluster.addUser("app", "admin kv:app/*")).client.kv;
    const topics = (await cluster.addUser("topics", "produce *", "consume *")).client.kv;
    assert((await app.set("app/x", "1")).revision > 0);
    assertEquals((await app.list("app/")).entries.length, 1);
    const denied = [
      () => app.list("app"),
      () => app.set("other", "1"),
      () => app.set("app/x", "2", { fence: { key: "other", token: 1 } }),
      () => topics.get("app/x"),
      () => topics.set("app/x", "3"),
    ];
    for (const request of denied) assertEquals(await codeOf(request()), "not_authorized");
  }));

Deno.test("store: reading and writing need their own grants, and one key is no prefix", () =>
  SecuredCluster.run(async (cluster) => {
    const user = await cluster.addUser(
      "app",
      "consume kv:in/*",
      "produce kv:out/*",
      "admin kv:one",
    );
    const { kv } = user.client;
    const { revision } = await kv.set("out/x", "1");
    await kv.set("one", "1", { ifRevision: 0 });
    assertEquals(await kv.get("in/x"), null);
    assertEquals((await kv.changes("one", { after: revision, exact: true })).changes.length, 1);
    const denied = [
      () => kv.set("in/x", "1"),
      () => kv.get("out/x"),
      () => kv.get("one/more"),
      () => kv.list("one"),
      () => kv.changes("one", { after: revision }),
    ];
    for (const request of denied) assertEquals(await codeOf(request()), "not_authorized");
    const waiting = codeOf(kv.changes("in/", { after: await kv.revision(), waitMs: 9_000 }));
    await cluster.sleep(100);
    await cluster.setGrant(user, "consume kv:in/*", false);
    await cluster.sleep(1_000);
    await cluster.root.client.kv.set("in/x", "secret");
    assertEquals(await waiting, "not_authorized");
  }));

Deno.test("store: a delete or a renewal whose condition fails changes nothing", () =>
  SecuredCluster.run(async ({ root: { client: { kv } } }) => {
    const { revision } = await kv.set("a", "1");
    const wrong = { ifRevision: revision + 1 };
    assertEquals(await codeOf(kv.delete("a", wrong)), "revision_differs");
    assertEquals(await codeOf(kv.renew("a", { ...wrong, ttlMs: 1 })), "revision_differs");
    const fence = { key: "a", token: revision + 1 };
    assertEquals(await codeOf(kv.set("a", "2", { ...wrong, fence })), "fenced");
    assertEquals(await kv.delete("a", { ifRevision: revision }), true);
  }));

Deno.test("store: a broker refuses a newer snapshot before it changes its directory", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const [machine] = cluster.deployment.brokers;
  machine.stop("kill");
  const disk = new JournalDisk();
  openDataDirectory(disk, { ...opening, role: "broker" }).close();
  const log = openLog(disk);
  const snapshot = new StorePartitionMachine().snapshot();
  snapshot[1] += 1;
  storeSnapshot(log, 1, 1, snapshot);
  log.close();
  disk.remove("opened");
  const copy = new JournalDisk(disk.image());
  const options = { ...machine.broker!.process.options, name: opening.name, disk: copy };
  const error = assertThrows(() => startBroker(options as never), TrilogError);
  assertStringIncludes(error.message, "its snapshot has version 4");
  assertEquals(copy.count, 0);
});
