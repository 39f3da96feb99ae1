/** These tests check authentication, sessions and permissions in the HTTP API. */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";
import { Access } from "../../../lib/protocol/access/access.ts";
import { addUserMethod, type Grant } from "../../../lib/protocol/users.ts";
import { Api, type RequestDetails } from "./api_fixture.ts";

const newSalt = () => new Uint8Array(16).fill(1);

function basic(name: string, password = `password of ${name}`) {
  return { authorization: `Basic ${btoa(`${name}:${password}`)}` };
}

function userOf(name: string, grants: readonly Grant[], password = `password of ${name}`) {
  return { name, grants, verifiers: verifiersOf(password, newSalt), createdAtMs: 1 };
}

function accessOf(users: Readonly<Record<string, readonly Grant[]>>): Access {
  const access = new Access(true);
  access.setUsers(2, Object.entries(users).map(([name, grants]) => userOf(name, grants)));
  return access;
}

/** Starts an API whose users also exist in the cluster, so that the managers check their grants. */
async function startWithUsers(
  users: Readonly<Record<string, readonly Grant[]>>,
  token = "",
): Promise<Api> {
  const api = await Api.start({ access: accessOf(users), token });
  for (const [user, grants] of Object.entries(users)) {
    const request = { requestId: user, user, grants, verifiers: userOf(user, grants).verifiers };
    await api.settle(api.client.managers.request(addUserMethod, request, 10_000));
  }
  return api;
}

/** Signs a user in and returns the headers that its browser sends afterwards. */
async function signIn(api: Api, user: string): Promise<RequestDetails> {
  const { headers } = await api.ask("POST /session", {}, basic(user));
  return { headers: { cookie: headers["set-cookie"].split(";")[0] } };
}

Deno.test("over HTTP a user may do what its permissions allow, and nothing without its password", async () => {
  const api = await startWithUsers({
    root: [{ right: "admin", topics: "*" }],
    shop: [{ right: "produce", topics: "orders" }],
  }, "for-clients");
  const root = basic("root");
  const shop = basic("shop");
  await api.assertFails(401, "unauthorized", "POST /topics", { name: "orders" });
  const impostor = basic("shop", "password of root");
  await api.assertFails(401, "unauthorized", "GET /topics", undefined, impostor);
  await api.assertFails(403, "not_authorized", "POST /topics", { name: "orders" }, shop);
  assertEquals((await api.ask("POST /topics", { name: "orders" }, root)).http, 200);
  const { producer_id } = await api.ask("POST /producer/register", { topic: "orders" }, shop);
  const message = { topic: "orders", producer_id, message: "one" };
  assertEquals((await api.ask("POST /producer/produce", message, shop)).offset, 0);
  const register = { topic: "orders" };
  await api.assertFails(403, "not_authorized", "POST /consumer/register", register, shop);
  await api.assertFails(403, "not_authorized", "POST /producer/register", { topic: "new" }, shop);
  const bearer = { authorization: "Bearer for-clients" };
  const { consumer_id } = await api.ask("POST /consumer/register", register, bearer);
  await api.assertFails(403, "not_authorized", "DELETE /consumer", { consumer_id }, shop);
  await api.assertFails(403, "not_authorized", "POST /brokers/drain", { broker: "b1" }, shop);
  assertEquals(await api.admits(shop), 200);
});

Deno.test("a password is accepted in UTF-8 and Latin-1, and no other password is", async () => {
  const api = await Api.start({
    access: accessOf({ "jürgen": [{ right: "admin", topics: "*" }] }),
  });
  const login = async (text: string, encode: (text: string) => Uint8Array) => {
    const headers = { authorization: `Basic ${encode(text).toBase64()}` };
    return await api.admits({ headers });
  };
  const latin1 = (text: string) => new Uint8Array([...text].map((letter) => letter.charCodeAt(0)));
  assertEquals(await login("jürgen:password of jürgen", utf8), 200);
  assertEquals(await login("jürgen:password of jürgen", latin1), 200);
  assertEquals(await login("jürgen:password of jörgen", latin1), 401);
});

Deno.test("an address that guesses a password is refused, others log in meanwhile", async () => {
  const api = await Api.start({ access: accessOf({ root: [{ right: "admin", topics: "*" }] }) });
  const right = basic("root");
  const ask = async (from: string, authorization: string) => {
    const { http, code } = await api.ask("GET /topics", undefined, { authorization, from });
    return `${http} ${code}`;
  };
  const guess = basic("root", "guess").authorization;
  const guesses = Array.from({ length: 22 }, () => ask("10.0.0.1:5", guess));
  const responses = await Promise.all(guesses);
  assertEquals(responses.slice(-3), [
    "401 unauthorized",
    "429 too_many_attempts",
    "429 too_many_attempts",
  ]);
  assertEquals(await ask("10.0.0.1:6", right.authorization), "429 too_many_attempts");
  assertEquals(await ask("10.0.0.2:5", right.authorization), "200 undefined");
  // The correct password must be refused too, even though it is cached now.
  assertEquals(await ask("10.0.0.1:7", right.authorization), "429 too_many_attempts");
});

Deno.test("a changed password ends a remembered login, and a removed user's too", async () => {
  const access = accessOf({ root: [{ right: "admin", topics: "*" }] });
  const api = await Api.start({ access });
  const root = basic("root");
  assertEquals(await api.admits(root), 200);
  assertEquals(await api.admits(root), 200);
  access.setUsers(3, [userOf("root", [], "another")]);
  await api.assertFails(401, "unauthorized", "GET /topics", undefined, root);
  access.setUsers(4, []);
  assertEquals((await api.ask("GET /topics")).http, 200, "without users all is open");
});

Deno.test("attack: the session of a browser outlives the user and the password", async () => {
  const grants: readonly Grant[] = [{ right: "admin", topics: "*" }];
  const access = accessOf({ root: grants, ann: grants });
  const api = await Api.start({ access });
  const session = await signIn(api, "ann");
  assertEquals(await api.admits(session), 200);
  const root = userOf("root", grants, "r");
  access.setUsers(3, [root, userOf("ann", grants)]);
  assertEquals(await api.admits(session), 200);
  access.setUsers(4, [root, userOf("ann", grants, "another")]);
  assertEquals(await api.admits(session), 401);
  access.setUsers(5, [root]);
  assertEquals(await api.admits(session), 401);
});

Deno.test("any number of logins ends no earlier session", async () => {
  const api = await Api.start({ access: accessOf({ root: [], ann: [] }) });
  const [root, first] = [await signIn(api, "root"), await signIn(api, "ann")];
  for (let at = 0; at < 300; at += 1) await signIn(api, "ann");
  assertEquals(await api.admits(root), 200);
  assertEquals(await api.admits(first), 200);
});

Deno.test("before the users are loaded, only the token authenticates", async () => {
  const access = new Access(false);
  const shop = basic("shop");
  const open = await Api.start({ access });
  await open.assertFails(503, "unavailable", "GET /topics");
  await open.assertFails(503, "unavailable", "GET /topics", undefined, shop);
  const closed = await Api.start({ access, token: "for-clients" });
  await closed.assertFails(401, "unauthorized", "GET /topics");
  await closed.assertFails(503, "unavailable", "GET /topics", undefined, shop);
  const bearer = { authorization: "Bearer for-clients" };
  assertEquals(await closed.admits(bearer), 200);
});

Deno.test("the same request id from two users is not treated as a retry", async () => {
  const admin: Grant = { right: "admin", topics: "*" };
  const api = await startWithUsers({ one: [admin], two: [admin] });
  await api.ask("POST /topics", { name: "orders" }, basic("one"));
  for (const kind of ["producer", "consumer"]) {
    const register = async (user: string) => {
      const request = { topic: "orders", request_id: "1" };
      return (await api.ask(`POST /${kind}/register`, request, basic(user)))[`${kind}_id`];
    };
    assertEquals([await register("one"), await register("two"), await register("one")], [1, 2, 1]);
  }
});
