/** These tests check what a web page may do, using the headers that browsers send. */

import { assertEquals } from "@std/assert";
import type { HttpRequest } from "../../../lib/gateways/http/message.ts";
import { Api } from "./api_fixture.ts";

type Headers = HttpRequest["headers"];

const HOST = "127.0.0.1:9201";
const AGENT = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 Chrome/140.0.0.0 Safari/537.36";
const page: Headers = { host: HOST, "user-agent": AGENT };
const json = "application/json";
const form = "application/x-www-form-urlencoded";

/** Returns the HTTP status of a request with these headers, on an API that needs no token. */
async function statusOf(line: string, headers: Headers, parameters?: object): Promise<number> {
  return (await (await Api.start()).ask(line, parameters, { headers })).http;
}

Deno.test("a page of another site cannot change anything by a form, a script or an image", async () => {
  const foreign: [string, Headers][] = [
    // fetch(url, { method: "POST", mode: "no-cors", body })
    ["POST /topics", { ...page, origin: "https://evil.example", "content-type": "text/plain" }],
    // A form. In a sandboxed frame its origin is hidden.
    ["POST /topics", { ...page, origin: "null", "content-type": "text/plain" }],
    ["POST /topics", { ...page, origin: "https://evil.example", "content-type": form }],
    ["POST /topics", { ...page, origin: "https://evil.example", "content-type": json }],
    // Another port of this machine is another origin.
    ["POST /topics", { ...page, origin: "http://127.0.0.1:9202", "content-type": json }],
    ["POST /topics", { ...page, origin: `http://${HOST}`, "content-type": "text/plain" }],
    ["DELETE /topics", { ...page, origin: "https://evil.example", "content-type": json }],
    // An `<img src>`, first to a local address and then to one on the network.
    ["GET /consumer/consume", { ...page, "sec-fetch-site": "cross-site" }],
    ["GET /consumer/consume", page],
  ];
  for (const [line, headers] of foreign) {
    assertEquals(await statusOf(line, headers, { name: "t" }), 403, JSON.stringify(headers));
  }
});

Deno.test("a public name that points at this server (DNS rebinding) is refused for every path", async () => {
  for (const line of ["GET /topics", "GET /", "GET /metrics", "POST /topics"]) {
    assertEquals(await statusOf(line, { ...page, host: "evil.example:9201" }, {}), 403, line);
    assertEquals(await statusOf(line, { ...page, host: "127.0.0.1.evil.example" }, {}), 403, line);
  }
  // Even if a page fakes its user agent, the browser still sends `Accept-Language`.
  const disguised = { host: "evil.example", "user-agent": "curl/8.5.0", "accept-language": "" };
  assertEquals(await statusOf("GET /topics", disguised), 403);
  const own = ["m1:9201", "m1.internal", "trilog-0.queue.default.svc.cluster.local:9201"];
  const known = [HOST, "[::1]:9201", "localhost:9201", "LOCALHOST", "queue.example.", ...own];
  for (const host of known) {
    assertEquals(await statusOf("GET /topics", { ...page, host }), 200, host);
  }
});

Deno.test("programs other than browsers may use any host name", async () => {
  for (const agent of ["curl/8.5.0", "Prometheus/2.53.0", undefined]) {
    const headers = { host: "queue.elsewhere.example:9201", "user-agent": agent! };
    assertEquals(await statusOf("GET /topics", headers), 200, agent);
    assertEquals(await statusOf("POST /topics", headers, { name: "t" }), 200, agent);
  }
  assertEquals(await statusOf("GET /topics", {}), 200);
});

Deno.test("pages of this server, and scripts with any content type, work", async () => {
  const own = { ...page, origin: `http://${HOST}`, "content-type": `${json}; charset=utf-8` };
  const scripts: Headers[] = [
    own,
    { host: HOST, "user-agent": "curl/8.5.0", "content-type": form },
    { host: HOST, "user-agent": "python-requests/2.31.0" },
    { host: HOST, "user-agent": "Mozilla/5.0 (Windows NT; en-US) WindowsPowerShell/5.1.22621" },
    {},
  ];
  for (const headers of scripts) {
    const api = await Api.start();
    const ask = (line: string, parameters: object) => api.ask(line, parameters, { headers });
    assertEquals((await ask("POST /topics", { name: "t" })).http, 200, JSON.stringify(headers));
    const { consumer_id } = await ask("POST /consumer/register", { topic: "t" });
    const consume = { topic: "t", consumer_id };
    assertEquals((await ask("POST /consumer/consume", consume)).message, null);
    if (headers === own) continue;
    assertEquals((await ask("GET /consumer/consume", consume)).message, null);
  }
});
