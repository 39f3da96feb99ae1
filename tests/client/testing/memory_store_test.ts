/** A test without a server has a store in memory, which answers as a real one does. */

import { assertEquals } from "@std/assert";
import type { Client, TrilogError } from "../../../lib/client/mod.ts";
import { runJob, withMemoryStore } from "../../../lib/client/testing/mod.ts";
import { World } from "../../support/backup_world.ts";

/** Uses the store, and returns what it has answered. Revisions count from the first write. */
async function observe(client: Client): Promise<unknown[]> {
  const { kv } = client;
  const seen: unknown[] = [];
  const { revision: first } = await kv.set("p/a", 1, { ifRevision: 0 });
  const attempt = async (call: Promise<unknown>) => {
    const answer = await call.catch(({ code }: TrilogError) => code) as { revision?: number };
    seen.push(answer?.revision === undefined ? answer : answer.revision - first);
  };
  await attempt(kv.set("p/a", 2, { ifRevision: 0 }));
  await attempt(kv.set("p/a", 2, { ifRevision: first }));
  const requestId = await kv.newRequestId();
  for (let copy = 0; copy < 2; copy += 1) await attempt(kv.set("p/b", "b", { requestId }));
  await attempt(kv.renew("p/absent", { ttlMs: 60_000 }));
  await attempt(kv.renew("p/a", { ttlMs: 60_000 }));
  seen.push((await kv.get("p/a"))!.text(), await kv.get("p"));
  for (const options of [{ limit: 1 }, { after: "p/a" }]) {
    const { entries, more } = await kv.list("p/", options);
    seen.push(more, entries.map(({ key, expiresAtMs }) => [key, expiresAtMs === null]));
  }
  const lock = await client.lock("l", { value: "me" });
  await attempt(client.lock("l", { waitMs: 0 }));
  seen.push((await client.lockHolder("l"))!.value);
  await attempt(kv.delete("p/b", { fence: lock }));
  await lock.release();
  await attempt(kv.delete("p/a", { fence: lock }));
  await kv.set("p/a", 3, { ttlMs: 10 });
  for await (const { type, key } of kv.watch("p/", { after: first })) {
    seen.push([type, key]);
    if (type === "expire") break;
  }
  return seen;
}

Deno.test("memory store: it answers as a real store does, which stays empty", async () => {
  const world = await World.start(1);
  const local = await withMemoryStore(() => observe(world.client));
  assertEquals((await world.settle(world.client.kv.list(""))).entries, []);
  assertEquals(local, await world.settle(observe(world.client)));
});

Deno.test("memory store: each run has its own, unless the test encloses it", async () => {
  const { client } = await World.start(2);
  const count = async () => {
    const { result } = await runJob(client.queue("q"), (job) =>
      job.step("count", async () => {
        const number = Number((await client.kv.get("n"))?.text() ?? 0) + 1;
        await client.kv.set("n", number);
        return number;
      }), null);
    return result;
  };
  assertEquals([await count(), await count()], [1, 1]);
  await withMemoryStore(async () => {
    await client.kv.set("n", 41);
    assertEquals([await count(), (await client.kv.get("n"))!.text()], [42, "42"]);
  });
});
