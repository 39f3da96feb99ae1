/** These tests check `GET /watch`. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { StoreWorld } from "./store_world.ts";

/** Opens a stream. `next` returns its next chunk, or null at its end. */
async function watch(world: StoreWorld, query: string, lastEventId?: string) {
  const stop = new AbortController();
  const headers = { "last-event-id": lastEventId };
  const response = await world.raw(`GET /watch?${query}`, undefined, headers, stop.signal);
  const parts = response.parts?.[Symbol.asyncIterator]();
  const read = async () => (await parts!.next()).value ?? null;
  return { ...response, stop, read, next: () => world.clock.settle(read(), 60_000) };
}

Deno.test("a watch resumes after Last-Event-ID, and its id advances past other keys", async () => {
  const world = new StoreWorld();
  const { kv } = world.store;
  for (const key of ["a/1", "a/2", "b"]) await kv.set(key, "v");
  const stream = await watch(world, "prefix=a/&after=0", "1");
  assertEquals(stream.body, "retry: 1000\nid: 1\n\n");
  const event = 'data: {"type":"set","key":"a/2","value":"v","revision":2}\nid: 2\n\n';
  assertEquals(await stream.next(), `${event}id: 3\n\n`);
  await kv.delete("a/1");
  assertEquals(await stream.next(), 'data: {"type":"delete","key":"a/1","revision":4}\nid: 4\n\n');
  assertEquals(await stream.next(), ":\n\n");
  stream.stop.abort();
  assertEquals(await stream.next(), null);
});

Deno.test("a watch sends no event after its grant was revoked", async () => {
  const world = new StoreWorld();
  world.grant("consume kv:a/*");
  assertEquals((await watch(world, "prefix=a")).status, 403);
  const stream = await watch(world, "prefix=a/");
  const pending = stream.read();
  await world.clock.run(100);
  world.grant();
  await world.store.kv.set("a/1", "secret");
  assertStringIncludes(
    await world.clock.settle(pending),
    'failure\ndata: {"code":"not_authorized"',
  );
  assertEquals(await stream.next(), null);
});

Deno.test("a slow watcher, and one from another store, must list again", async () => {
  const world = new StoreWorld();
  const stream = await watch(world, "");
  for (let count = 0; count < 10; count += 1) await world.store.kv.set("a", new Uint8Array(1e6));
  assertStringIncludes(await stream.next(), '"code":"changes_forgotten"');
  for (const id of ["0", "11"]) assertEquals((await watch(world, "", id)).status, 410);
  assertEquals((await watch(world, "", "x")).status, 400);
});

Deno.test("the watchers of a prefix share one poll, and an outage lets them reconnect", async () => {
  const world = new StoreWorld();
  const streams = [await watch(world, ""), await watch(world, ""), await watch(world, "")];
  const pending = Promise.all(streams.map(({ read }) => read()));
  await world.clock.run(100);
  assertEquals(world.store.polls, 1);
  await world.store.kv.set("a", "v");
  assertEquals(new Set(await world.clock.settle(pending)).size, 1);
  world.store.isAvailable = false;
  // The stream outlasts a change of leader, so a keep-alive comment comes first.
  assertEquals(await streams[0].next(), ":\n\n");
  assertStringIncludes(await streams[0].next(), '"code":"unavailable"');
  const resumed = await watch(world, "", "1");
  assertEquals([resumed.status, (await watch(world, "")).status], [200, 503]);
  assertStringIncludes(resumed.body, "event: failure");
});
