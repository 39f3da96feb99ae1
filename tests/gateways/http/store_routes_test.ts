/** These tests check the HTTP routes for single keys and lists, and the data of the Store page. */

import { assertEquals } from "@std/assert";
import { limits } from "../../../lib/base/limits.ts";
import { widensAccess } from "../../../lib/cli/kv/kv_http.ts";
import type { Fields } from "./rest_world.ts";
import { StoreWorld } from "./store_world.ts";

const ON = { value: "on" };
const keysOf = (entries: Fields[]) => entries.map(({ key }) => key);

Deno.test("a key may have slashes, dots, percent signs, any Unicode and any bytes", async () => {
  const world = new StoreWorld();
  for (const key of ["a/b/", "/", "a/../b", "100%", "%2F", "a+b c?#", "\ufeffé😀", "\0", "."]) {
    await world.ask(`PUT /kv/${encodeURIComponent(key)}`, { value: key });
    const found = await world.ask(`GET /kv/?key=${encodeURIComponent(key)}`);
    assertEquals([found.key, found.value, found.etag], [key, key, `"${found.revision}"`]);
  }
  assertEquals((await world.ask("GET /kv/a/../b")).value, "a/../b");
  await world.ask("PUT /kv/%FF", { value_base64: "/wA=" });
  const { key_base64, value, value_base64 } = await world.ask("GET /kv/%ff");
  assertEquals([key_base64, value, value_base64], ["/w==", undefined, "/wA="]);
  assertEquals((await world.ask("GET /kv/100%")).code, "malformed");
});

Deno.test("If-Match and If-None-Match follow RFC 9110", async () => {
  // The statuses are those of GET, PUT, PATCH and DELETE for a key at revision 1, then a missing key.
  const cases: [ifMatch: string | undefined, ifNoneMatch: string | undefined, string][] = [
    ['"1"', undefined, "200 200 200 200 404 412 404 412"],
    ['"7", , "a,b", "1"', undefined, "200 200 200 200 404 412 404 412"],
    ['W/"1", "01", "0"', undefined, "412 412 412 412 404 412 404 412"],
    ["*", undefined, "200 200 200 200 404 412 404 412"],
    [undefined, "*", "304 412 412 412 404 200 404 200"],
    [undefined, 'W/"1"', "304 412 412 412 404 200 404 200"],
    [undefined, '"2", "0"', "200 200 200 200 404 200 404 200"],
    ["*", '"1"', "304 412 412 412 404 412 404 412"],
    ['"2"', '"1"', "412 412 412 412 404 412 404 412"],
    ["1", undefined, "400 400 400 400 400 400 400 400"],
    ["", undefined, "400 400 400 400 400 400 400 400"],
  ];
  const bodies = { GET: undefined, PUT: ON, PATCH: { ttl_seconds: 1 }, DELETE: undefined };
  for (const [ifMatch, ifNoneMatch, expected] of cases) {
    const statuses = [];
    for (const key of ["a", "missing"]) {
      for (const [method, body] of Object.entries(bodies)) {
        const world = new StoreWorld();
        await world.store.kv.set("a", "1");
        const headers = { "if-match": ifMatch, "if-none-match": ifNoneMatch };
        statuses.push(await world.status(`${method} /kv/${key}`, body, headers));
      }
    }
    assertEquals(statuses.join(" "), expected, `${ifMatch} and ${ifNoneMatch}`);
  }
});

Deno.test("a program holds a lock over HTTP, and is fenced after it has expired", async () => {
  const world = new StoreWorld();
  const acquire = (value: string) =>
    world.ask("PUT /kv/locks/a", { value, ttl_seconds: 30, request_id: value }, {
      "if-none-match": "*",
    });
  const { revision, etag } = await acquire("one");
  assertEquals([(await acquire("one")).revision, (await acquire("two")).http], [revision, 412]);
  const renew = () => world.ask("PATCH /kv/locks/a", { ttl_seconds: 30 }, { "if-match": etag });
  const fenced = { ...ON, fence_key: "locks/a", fence_revision: revision };
  await world.clock.run(20_000);
  assertEquals((await renew()).revision, revision);
  await world.clock.run(20_000);
  assertEquals(await world.status("PUT /kv/report", fenced), 200);
  await world.clock.run(20_000);
  assertEquals([await world.status("PUT /kv/report", fenced), (await renew()).http], [409, 404]);
  assertEquals([(await acquire("three")).http, (await renew()).http], [200, 412]);
});

Deno.test("a repeated request gets its first response, whatever its condition", async () => {
  const world = new StoreWorld();
  await world.ask("PUT /kv/a", ON);
  const remove = (key: string) =>
    world.ask(`DELETE /kv/${key}?request_id=1`, {}, { "if-match": "*" });
  assertEquals([(await remove("a")).existed, (await remove("a")).existed], [true, true]);
  assertEquals((await remove("b")).http, 412);
});

Deno.test("a repeated request for a lock succeeds only with a whole time to live", async () => {
  const world = new StoreWorld();
  const acquire = (value: string) =>
    world.ask("PUT /kv/locks/a", { value, ttl_seconds: 30, request_id: value }, {
      "if-none-match": "*",
    });
  const { revision, etag } = await acquire("one");
  const renew = () =>
    world.ask("PATCH /kv/locks/a", { ttl_seconds: 30, request_id: "r" }, { "if-match": etag });
  for (const repeat of [() => acquire("one"), renew, renew]) {
    await world.clock.run(20_000);
    assertEquals((await repeat()).revision, revision);
  }
  await world.clock.run(29_000);
  assertEquals((await acquire("two")).http, 412);
  await world.clock.run(2_000);
  assertEquals([(await acquire("one")).http, (await renew()).http], [412, 404]);
  const { http, revision: successor } = await acquire("three");
  assertEquals([http, (await acquire("one")).http, (await renew()).http], [200, 412, 412]);
  assertEquals((await world.ask("GET /kv/locks/a")).revision, successor);
});

Deno.test("a repeated write of another key with a time to live gets the first response", async () => {
  const world = new StoreWorld();
  const create = () =>
    world.ask("PUT /kv/a", { ...ON, ttl_seconds: 30, request_id: "1" }, { "if-none-match": "*" });
  const first = await create();
  await world.ask("PUT /kv/a", ON);
  assertEquals(await create(), first);
});

Deno.test("a list is paged by count and by size, also across binary keys", async () => {
  const world = new StoreWorld();
  for (const key of ["p", "p%FE", "p%FF", "q"]) await world.ask(`PUT /kv/${key}`, ON);
  const revisions = [];
  for (let after = ""; after !== "&after=null";) {
    const { entries, next } = await world.ask(`GET /kv?prefix=p&limit=1${after}`);
    revisions.push(entries[0].revision);
    after = `&after=${next}`;
  }
  assertEquals(revisions, [1, 2, 3]);
  for (const key of ["x1", "x2"]) await world.store.kv.set(key, "x".repeat(600_000));
  const { entries, next, revision } = await world.ask("GET /kv?prefix=x");
  assertEquals([keysOf(entries), next, revision], [["x1"], "~MQ", 6]);
});

Deno.test("input past a limit is refused with its own code", async () => {
  const world = new StoreWorld(100);
  const refusal = async (key: string, body: object) => {
    const { http, code } = await world.ask(`PUT /kv/${key}`, body);
    return `${http} ${code}`;
  };
  assertEquals(await refusal("k".repeat(limits.keyBytes + 1), ON), "400 key_too_large");
  const value = "v".repeat(limits.valueBytes + 1);
  assertEquals(await refusal("k", { value }), "413 value_too_large");
  assertEquals(await refusal("k", { value: "v".repeat(100) }), "507 storage_full");
  assertEquals(await refusal("k", { ...ON, ttl_seconds: 0 }), "400 invalid_argument");
  assertEquals(await refusal("k", { ...ON, fence_key: "a" }), "400 invalid_argument");
});

Deno.test("a user reaches only the keys of its grants, also on the Store page", async () => {
  const world = new StoreWorld();
  for (const key of ["app/a", "app/sub/1", "app/sub/2", "locks/a", "locks/ab", "secret"]) {
    await world.ask(`PUT /kv/${key}`, ON);
  }
  world.grant(
    "consume *",
    "produce *",
    "consume kv:app/*",
    "produce kv:app/a",
    "consume kv:locks/a",
  );
  const lines = ["GET /kv/app/a", "DELETE /kv/app/sub/1", "GET /kv/secret", "GET /kv?prefix=app"];
  const statuses = [];
  for (const line of [...lines, "DELETE /kv/app/a?fence_key=secret&fence_revision=6"]) {
    statuses.push(await world.status(line));
  }
  assertEquals(statuses, [200, 403, 403, 403, 403]);
  assertEquals(keysOf((await world.ask("GET /dashboard/locks")).locks), ["locks/a"]);
  assertEquals(keysOf((await world.ask("GET /dashboard/keys")).items), ["app/", "locks/a"]);
  const { items } = await world.ask("GET /dashboard/keys?prefix=~YXBwLw");
  assertEquals(keysOf(items), ["app/a", "app/sub/"]);
});

Deno.test("a node without a token serves its store no further than its own port reaches", () => {
  const widens = (http: string, listen: string, openToClients = true) =>
    widensAccess({ http, listen, openToClients });
  assertEquals(widens("0.0.0.0:2", "127.0.0.1:1"), true);
  assertEquals(widens("0.0.0.0:2", "127.0.0.1:1", false), false);
  assertEquals([widens("127.0.0.1:2", "k1:1"), widens("k1:2", "0.0.0.0:1")], [false, false]);
});

Deno.test("a repeat with a count of writes is recognised, and refused once it is forgotten", async () => {
  const world = new StoreWorld();
  const { store_writes } = await world.ask("GET /store");
  const write = { ...ON, request_id: "first", store_writes };
  const first = await world.ask("PUT /kv/a", write);
  assertEquals([first.store_writes, await world.ask("PUT /kv/a", write)], [1, first]);
  for (let at = 0; at <= 65_536; at += 1) await world.store.kv.delete("other");
  const late = await world.ask("PUT /kv/a", write);
  assertEquals([late.http, late.code], [400, "session_expired"]);
  assertEquals((await world.ask("GET /kv/a")).revision, first.revision);
});
