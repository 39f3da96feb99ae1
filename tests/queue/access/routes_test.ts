/**
 * Every route that a manager serves by HTTP is in a table here, with the right that it needs. A user
 * without rights is refused by each of them, in those words.
 */

import { assertEquals, assertNotEquals, assertStringIncludes } from "@std/assert";
import { silentLogger } from "../../../lib/base/logger.ts";
import { systemClock } from "../../../lib/base/system_clock.ts";
import { Client } from "../../../lib/queue/client/client.ts";
import { REFERENCE } from "../../../lib/queue/http/reference.ts";
import { registerMethod } from "../../../lib/queue/protocol/mod.ts";
import { fileRoutes } from "../../../lib/tools/dashboard/files.ts";
import { dashboardRoutes } from "../../../lib/tools/dashboard/mod.ts";
import { WholeCluster } from "./whole_cluster.ts";

/** The right that a request needs, or null where every user may send it, and its parameters. */
type Asked = readonly [
  right: string | null,
  parameters?: Readonly<Record<string, string | number>>,
];

const CLUSTER = "admin for *";
const CONSUME = "consume for orders";
const topic = "orders";
const broker = "b1";

function tableFor(consumer_id: number, producer_id: number): Readonly<Record<string, Asked>> {
  return {
    "GET /": [null],
    "POST /session": [null],
    "GET /topics": [null],
    "GET /brokers": [null],
    "GET /managers": [null],
    "GET /health": [null],
    "GET /health/live": [null],
    "GET /health/ready": [null],
    "GET /metrics": [null],
    "POST /topics": ["admin for new", { name: "new" }],
    "DELETE /topics": ["admin for orders", { name: topic }],
    "POST /producer/register": ["produce for orders", { topic }],
    "POST /producer/produce": ["produce for orders", { topic, producer_id, message: "m" }],
    "DELETE /producer": ["produce for orders", { producer_id }],
    "POST /consumer/register": [CONSUME, { topic }],
    "POST /consumer/consume": [CONSUME, { topic, consumer_id }],
    "GET /consumer/consume": [CONSUME, { topic, consumer_id }],
    "POST /topics/{topic}/groups/{group}/take": [CONSUME],
    ...Object.fromEntries(
      ["renew", "done", "retry", "release", "reject"].map((
        act,
      ) => [`POST /topics/{topic}/groups/{group}/${act}`, [CONSUME, { job: "w.1.0.1" }]]),
    ),
    "GET /topics/{topic}/stream": [CONSUME],
    "GET /size": [CONSUME, { topic, consumer_id }],
    "DELETE /consumer": [CONSUME, { consumer_id }],
    "POST /brokers/drain": [CLUSTER, { broker }],
    "POST /brokers/remove": [CLUSTER, { broker }],
    "GET /dashboard/events": [null],
    "GET /dashboard/topic": [null, { topic }],
    "GET /dashboard/history": [null],
    "GET /dashboard/group": [null, { group: "billing" }],
    "GET /dashboard/work": [null, { group: "billing" }],
    "GET /dashboard/raft": [null, { subject: "managers", after: "" }],
    "GET /dashboard/messages": [CONSUME, { topic, partition: 0 }],
    "GET /dashboard/search": [CONSUME, { topic, key: "k" }],
    "POST /dashboard/operation": [CLUSTER, { operation: "cancel_drain", broker }],
  };
}

/** More operations of the dashboard: each has a method of the managers, and its right, behind it. */
const OPERATIONS: readonly Asked[] = [
  [CLUSTER, { operation: "drain", broker }],
  [CLUSTER, { operation: "rebalance" }],
  [CLUSTER, { operation: "lead", topic, partition: 0, broker }],
  [CLUSTER, { operation: "move", topic, partition: 0, to: "b1,b2,b3" }],
  [CONSUME, { operation: "reset_group", topic, group: "empty", to: "latest" }],
];

async function ask(cluster: WholeCluster, route: string, [right, parameters = {}]: Asked) {
  const [method, path] = route.replace("{topic}", topic).replace("{group}", "mail").split(" ");
  const given = Object.entries(parameters).map(([name, value]) => [name, String(value)]);
  const url = `http://${cluster.httpAddress}${path}?${new URLSearchParams(given)}`;
  const headers = { authorization: `Basic ${btoa("alice:alice")}` };
  const answer = await fetch(url, { method, headers });
  if (right === null) {
    await answer.body?.cancel();
    for (const refused of [401, 403]) assertNotEquals(answer.status, refused, route);
    return;
  }
  const { code, message } = await answer.json();
  const label = `${route} ${JSON.stringify(parameters)}: ${message}`;
  assertEquals([answer.status, code], [403, "not_authorized"], label);
  assertStringIncludes(message, `alice has no right ${right}`, label);
}

Deno.test("attack: a user without rights asks every route of the HTTP API and the dashboard", async () => {
  await using cluster = await WholeCluster.start();
  const register = (kind: "producer" | "consumer") =>
    cluster.ask("root", registerMethod, { requestId: kind, kind, topic, partition: null });
  const table = tableFor((await register("consumer")).id, (await register("producer")).id);
  const pages = dashboardRoutes({
    client: Client.unconnected({ bootstrap: [cluster.address] }),
    clock: systemClock,
    logger: silentLogger,
    name: "m1",
    operations: true,
    managersGroup: "managers",
  });
  const files = new Set(fileRoutes().map(({ path }) => path));
  const dynamic = pages.filter(({ path }) => !files.has(path))
    .map(({ method, path }) => `${method} ${path}`);
  assertEquals(Object.keys(table).sort(), [...Object.keys(REFERENCE), ...dynamic].sort());
  for (const [route, asked] of Object.entries(table)) await ask(cluster, route, asked);
  for (const asked of OPERATIONS) await ask(cluster, "POST /dashboard/operation", asked);
});
