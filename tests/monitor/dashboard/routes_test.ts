/** These tests request the dashboard's files and event stream as a browser does. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { LoginAttempts } from "../../../lib/consensus/net/handshake/login_attempts.ts";
import { verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";
import { Parameters } from "../../../lib/gateways/http/schema/parameters.ts";
import { Client } from "../../../lib/client/client.ts";
import { Access } from "../../../lib/protocol/access/access.ts";
import { Admission } from "../../../lib/gateways/http/server/admission.ts";
import { HttpApi } from "../../../lib/gateways/http/api.ts";
import type { HttpRequest } from "../../../lib/gateways/http/message.ts";
import { dashboardRoutes } from "../../../lib/monitor/dashboard/mod.ts";
import { registrationHandlers } from "../../../lib/gateways/registrations/routes.ts";

function newApi(operations: boolean): HttpApi & Disposable {
  const client = Client.unconnected({ bootstrap: ["127.0.0.1:1"] });
  const clock = systemClock;
  const manager = { client, clock, logger: silentLogger, name: "m1" };
  const api = new HttpApi({
    registrationHandlers,
    client,
    managers: client.managers,
    logger: silentLogger,
    admission: new Admission({
      token: "s3cret",
      access: new Access(true),
      attempts: new LoginAttempts(clock),
    }),
    hostNames: new Set(),
    observation: {
      name: "m1",
      ready: () => Promise.resolve(),
      metrics: () => Promise.resolve([]),
    },
    pages: dashboardRoutes({ ...manager, managersGroup: "metadata", operations }),
  });
  return Object.assign(api, { [Symbol.dispose]: () => client.close() });
}

function ask(api: HttpApi, line: string, headers: HttpRequest["headers"] = {}) {
  const [method, path] = line.split(" ");
  const [body, { signal }] = [new Uint8Array(), new AbortController()];
  return api.handle({ from: "127.0.0.1:1", method, path, query: "", headers, body, signal });
}

Deno.test("browsers get the page and all its files without a token, and only from this server", async () => {
  using api = newApi(false);
  const page = await ask(api, "GET /", { accept: "text/html,*/*" });
  assertEquals([page.status, page.headers["content-type"]], [200, "text/html; charset=utf-8"]);
  assert(page.headers["content-security-policy"].includes("default-src 'none'"));
  const pageUrl = new URL("http://x/proxy/dashboard");
  const seen = new Set<string>();
  const follow = async (text: string, base: URL) => {
    const names = text.matchAll(/(?:src=|href=|from )"([\w./]+\.\w+)"/g);
    for (const [, link] of names) {
      const url = new URL(link, link.endsWith(".svg") ? pageUrl : base);
      assert(url.pathname.startsWith("/proxy/"), `${link} leaves the path of a proxy`);
      const name = url.pathname.slice("/proxy".length);
      if (seen.has(name)) continue;
      seen.add(name);
      const file = await ask(api, `GET ${name}`);
      assertEquals(file.status, 200, name);
      // User-supplied names and messages must reach the page only as text, so that no foreign
      // script runs.
      assert(!/\bunsafe-/.test(file.headers["content-security-policy"]), name);
      if (!name.includes("preact")) assert(!/innerHTML|outerHTML|insertAdjacent/i.test(file.body));
      assert(!/(fetch|EventSource|Worker)\(["`]\/|(src|href)="\//.test(file.body), name);
      await follow(file.body, url);
    }
  };
  await follow(page.body, pageUrl);
  assert(
    seen.has("/dashboard/cluster/overview.js") && seen.has("/web/vendor/preact.js"),
    [...seen].join(),
  );
  assertEquals((await ask(api, "GET /")).status, 401, "the API itself needs the token");
});

Deno.test("the stream needs the token or a session, operations also need their flag", async () => {
  using api = newApi(false);
  assertEquals((await ask(api, "GET /dashboard/events")).status, 401);
  const authorization = "Bearer s3cret";
  const { headers } = await ask(api, "POST /session", { authorization });
  const [cookie, ...rules] = headers["set-cookie"].split("; ");
  assertEquals(rules, ["HttpOnly", "SameSite=Strict"]);
  const secure = await ask(api, "POST /session", {
    authorization,
    host: "127.0.0.1",
    origin: "https://127.0.0.1",
    "content-type": "application/json",
  });
  assert(secure.headers["set-cookie"].endsWith("; Secure"));
  const stream = await ask(api, "GET /dashboard/events", { cookie: `other=1; ${cookie}` });
  assertEquals([stream.status, stream.headers["content-type"]], [200, "text/event-stream"]);
  assertEquals(stream.headers["x-accel-buffering"], "no");
  const stranger = `${cookie.slice(0, -1)}x`;
  assertEquals((await ask(api, "GET /dashboard/events", { cookie: stranger })).status, 401);
  assertEquals((await ask(api, "POST /dashboard/operation", { authorization })).status, 404);
  using allowed = newApi(true);
  assertEquals((await ask(allowed, "POST /dashboard/operation", { authorization })).status, 400);
});

Deno.test("a route of the dashboard that has no stated permission is for administrators only", () => {
  const access = new Access(true);
  const account = { verifiers: verifiersOf("p", () => new Uint8Array(16)), createdAtMs: 1 };
  access.setUsers(2, [
    { ...account, name: "clerk", grants: [{ right: "consume", topics: "*" }] },
    { ...account, name: "root", grants: [{ right: "admin", topics: "*" }] },
  ]);
  const admission = new Admission({ token: "", access, attempts: new LoginAttempts(systemClock) });
  const parameters = Parameters.of({ query: "", body: new Uint8Array() });
  const check = (name: string, path: string) =>
    admission.check({ kind: "user", name }, "GET", path, parameters);
  assertThrows(() => check("clerk", "/dashboard/unlisted"), Error, "lacks the admin permission");
  check("root", "/dashboard/unlisted");
  check("clerk", "/dashboard/events");
});
