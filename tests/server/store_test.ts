/** These tests use the key-value store of a cluster on virtual time. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { SecuredCluster } from "../queue/access/secured_cluster.ts";
import { VirtualCluster } from "../virtual_cluster.ts";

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
