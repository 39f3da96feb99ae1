/** These tests check what the HTTP API must do behind a proxy or a load balancer. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { limits } from "../../../lib/base/limits.ts";
import { LoginAttempts } from "../../../lib/consensus/net/handshake/login_attempts.ts";
import { verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";
import { Access } from "../../../lib/protocol/access/access.ts";
import { Admission } from "../../../lib/gateways/http/server/admission.ts";
import { sessionKeyOf, Sessions } from "../../../lib/gateways/http/server/sessions.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { Api } from "./api_fixture.ts";

const SHOP = { kind: "user", name: "shop" } as const;
const CLIENT = { kind: "client" } as const;

/** Returns the sessions of a server on which two users have the same password. */
function server({ cluster = "c1", secret = "s", token = "t", password = "p", nowMs = 0 } = {}) {
  const access = new Access(true);
  const verifiers = verifiersOf(password, () => new Uint8Array(16));
  access.setUsers(
    2,
    ["shop", "root"].map((name) => ({ name, grants: [], verifiers, createdAtMs: 1 })),
  );
  const admission = new Admission({ token, access, attempts: new LoginAttempts(systemClock) });
  return new Sessions(() => sessionKeyOf(secret, cluster), admission, { wallMs: () => nowMs });
}

const cookieOf = (principal) => server().begin(principal, false).split(";")[0];

Deno.test("a session is valid on every server of its cluster until it expires", () => {
  for (const principal of [SHOP, CLIENT]) {
    const cookie = cookieOf(principal);
    assertEquals(server({ nowMs: limits.sessionMs - 1 }).principalOf(cookie), principal);
    for (const other of [{ nowMs: limits.sessionMs }, { cluster: "c2" }, { secret: "new" }]) {
      assertEquals(server(other).principalOf(cookie), undefined, JSON.stringify(other));
    }
  }
});

Deno.test("a session ends with its password, and its user and expiry cannot be changed", () => {
  const cookie = cookieOf(SHOP);
  assertEquals(server({ password: "new" }).principalOf(cookie), undefined);
  const sessions = server();
  const hex = (name: string) => `.${new TextEncoder().encode(name).toHex()}.`;
  const changed = [
    cookie.replace(hex("shop"), hex("root")),
    cookie.replace(hex("shop"), hex("")),
    cookie.replace(hex("shop"), ".ff."),
    cookie.replace("=", "=9"),
    cookie.replace(/=.*/, "="),
  ];
  assertEquals(changed.map((text) => sessions.principalOf(text)), changed.map(() => undefined));
  assertEquals(server({ token: "" }).begin(CLIENT, false), null);
});

Deno.test("a session cannot be exchanged for a later one", async () => {
  const api = await Api.start({ token: "t" });
  const first = await api.ask("POST /session", {}, { authorization: "Bearer t" });
  const headers = { cookie: first.headers["set-cookie"].split(";")[0] };
  const second = await api.ask("POST /session", {}, { headers });
  assertEquals([second.http, second.headers["set-cookie"]], [200, undefined]);
});

Deno.test("signing out deletes the cookie, and an open stream ends with its session", async () => {
  const api = await Api.start({ token: "t" });
  const authorization = "Bearer t";
  await api.ask("POST /topics", { name: "t" }, { authorization });
  const [cookie] = (await api.ask("POST /session", {}, { authorization })).headers["set-cookie"]
    .split(";");
  const { headers } = await api.ask("DELETE /session", {}, { headers: { cookie } });
  assertStringIncludes(headers["set-cookie"], `${cookie.split("=")[0]}=; Max-Age=0;`);
  const { parts } = await api.raw("GET /topics/t/stream", { headers: { cookie } });
  const chunks = parts![Symbol.asyncIterator]();
  const expiresAtMs = Number(/=(\d+)/.exec(cookie)![1]);
  api.client.clock.wallMs = () => expiresAtMs;
  assertStringIncludes((await api.settle(chunks.next())).value, "the session has expired");
  await api.settle(chunks.return!());
});

Deno.test("the server's own page can make changes through a proxy that replaces Host", async () => {
  const api = await Api.start();
  const statusFrom = async (site: string) => {
    const headers = {
      host: "127.0.0.1:9001",
      origin: "https://proxy.example",
      "content-type": "application/json",
      "sec-fetch-site": site,
    };
    return (await api.ask("POST /topics", { name: "t" }, { headers })).http;
  };
  assertEquals(await statusFrom("cross-site"), 403);
  assertEquals(await statusFrom("same-site"), 403);
  assertEquals(await statusFrom("same-origin"), 200);
});

Deno.test("an idle topic stream sends comments, and tells nginx not to buffer it", async () => {
  const api = await Api.start();
  await api.ask("POST /topics", { name: "t" });
  const { headers, parts } = await api.raw("GET /topics/t/stream");
  assertEquals(headers["x-accel-buffering"], "no");
  const chunks = parts![Symbol.asyncIterator]();
  assertEquals((await api.settle(chunks.next())).value, ":\n\n");
  await api.settle(chunks.return!());
});
