/**
 * This module lists the permission rows for HTTP, which cover every route of the API and every
 * route and operation of the dashboard.
 */

import type { HttpParameters, UserSession } from "../secured_cluster.ts";
import * as objects from "./objects.ts";
import { type Given, type Needs, requestOf, type Row, rowFor, type RowOptions } from "./row.ts";

const { topic } = objects;

/**
 * Returns the row for a route. In its path, `{topic}` is `orders` and `{group}` is `mail`, unless
 * the parameters have other values for them.
 */
function row(
  needs: Needs,
  route: string,
  given: Given<HttpParameters> = {},
  options: RowOptions<string> = {},
): Row {
  return {
    ...rowFor(route, needs, options),
    async run(user) {
      const parameters = await requestOf(given, user);
      const inPath: HttpParameters = { topic, group: "mail", ...parameters };
      const filled = route.replaceAll(/\{(\w+)\}/g, (_, name) => String(inPath[name]));
      const others = Object.entries(parameters).filter(([name]) => !route.includes(`{${name}}`));
      const { status, body } = await user.http(filled, Object.fromEntries(others));
      const isDenied = status === 401 || status === 403 || options.shows?.(body) === false;
      return { isDenied, response: `${status} ${body.slice(0, 300)}` };
    },
  };
}

const CLUSTER = "admin *";
const INSPECT = "inspect orders";
const CONSUME = "consume orders";
const PRODUCE = "produce orders";
const broker = "s1";
const firstPiece = { large_values: [{ name: "page", id: "v", bytes: 1 }], from: 0, max_bytes: 1 };
const job = { job: "w.1.0.1" };

/** The name in the table for all files of the dashboard. */
export const DASHBOARD_FILES = "GET /dashboard";

/** Returns the name in the table for one operation of the dashboard. */
export function dashboardOperation(operation: string): string {
  return `POST /dashboard/operation?operation=${operation}`;
}

function operationRow(needs: Needs, operation: string, parameters: HttpParameters = {}): Row {
  const name = dashboardOperation(operation);
  return { ...row(needs, "POST /dashboard/operation", { operation, ...parameters }), name };
}

const producerId = async (user: UserSession) => ({
  producer_id: await objects.registration(user, "producer"),
});
const consumerId = async (user: UserSession) => ({
  consumer_id: await objects.registration(user, "consumer"),
});
const consumer = async (user: UserSession) => ({ topic, ...await consumerId(user) });

const apiRows: readonly Row[] = [
  row("nothing", "GET /health"),
  row("nothing", "GET /health/live"),
  row("nothing", "GET /health/ready"),
  row("login", "GET /"),
  row("login", "GET /openapi.json"),
  row("login", "GET /session"),
  row("login", "POST /session"),
  row("login", "DELETE /session"),
  row("login", "GET /topics/{topic}"),
  row("login", "GET /topics/{topic}/origin"),
  row("admin scratch", "PATCH /topics/{topic}", async (user) => ({
    topic: await objects.scratchTopic(user),
    retention_seconds: 3_600,
  })),
  row("login", "GET /topics"),
  row("login", "GET /brokers"),
  row("login", "GET /brokers/silent"),
  row("login", "GET /managers"),
  row("login", "GET /metrics"),
  row("admin fresh", "POST /topics", async (user) => ({ name: await objects.missingTopic(user) })),
  row("admin scratch", "DELETE /topics", async (user) => ({
    name: await objects.scratchTopic(user),
  })),
  row(PRODUCE, "POST /producer/register", { topic }, { note: "`admin` if it creates the topic" }),
  row(PRODUCE, "POST /producer/produce", async (user) => {
    return { topic, ...await producerId(user), message: "m" };
  }),
  row(PRODUCE, "DELETE /producer", producerId),
  row(CONSUME, "POST /consumer/register", { topic }),
  row(CONSUME, "POST /consumer/consume", consumer),
  row(CONSUME, "GET /consumer/consume", consumer),
  row(CONSUME, "GET /size", consumer),
  row(CONSUME, "DELETE /consumer", consumerId),
  row(CONSUME, "POST /topics/{topic}/groups/{group}/take"),
  row(CONSUME, "POST /topics/{topic}/groups/{group}/near", { worker: "w" }),
  row(CONSUME, "POST /topics/{topic}/groups/{group}/renew", job),
  row(CONSUME, "POST /topics/{topic}/groups/{group}/done", job),
  row(CONSUME, "POST /topics/{topic}/groups/{group}/retry", job),
  row(CONSUME, "POST /topics/{topic}/groups/{group}/release", job),
  row(CONSUME, "POST /topics/{topic}/groups/{group}/reject", job),
  row(CONSUME, "GET /topics/{topic}/stream"),
  row(CONSUME, "GET /topics/{topic}/partitions/{partition}/messages", { partition: 0, from: 0 }),
  row(CONSUME, "GET /topics/{topic}/partitions/{partition}/offset", { partition: 0, at: "latest" }),
  row(CLUSTER, "POST /brokers/drain", { broker }),
  row(CLUSTER, "POST /brokers/remove", { broker }),
];

/** Returns the row for a route about a work group that takes jobs from `orders`. */
function groupRow(route: string, parameters: HttpParameters = {}): Row {
  const needs = route.startsWith("GET ") ? INSPECT : CONSUME;
  const given = async (user: UserSession) => ({
    group: await objects.workGroup(user),
    ...parameters,
  });
  return row(needs, route, given, { note: "all topics of the group" });
}

function stepRow(action: string, parameters: HttpParameters, note = ""): Row {
  const given = async (user: UserSession) => (
    { group: await objects.workGroup(user), ...job, name: "a", ...parameters }
  );
  return row(CONSUME, `POST /topics/{topic}/groups/{group}/${action}`, given, { note });
}

const schedule = { name: "yearly" };

const jobRows: readonly Row[] = [
  row(PRODUCE, "POST /topics/{topic}/messages", { text: "m" }),
  row(INSPECT, "GET /groups", async (user) => {
    await objects.workGroup(user);
    return {};
  }, { note: "all topics of each group", shows: (body) => body.includes(`"${topic}"`) }),
  groupRow("GET /groups/{group}"),
  groupRow("PUT /groups/{group}", { retries: 3 }),
  groupRow("DELETE /groups/{group}"),
  row("admin scratch", "DELETE /queues/{group}", async (user) => ({
    group: await objects.scratchTopic(user),
  }), { note: "also the topics of the queue's history" }),
  groupRow("POST /groups/{group}/pause"),
  groupRow("POST /groups/{group}/resume"),
  row(CONSUME, "GET /groups/{group}/keys", async (user) => {
    return { group: await objects.workGroup(user) };
  }, { note: "all topics of the group" }),
  groupRow("GET /groups/{group}/jobs"),
  groupRow("GET /groups/{group}/jobs/{topic}/{partition}/{offset}", { partition: 0, offset: 0 }),
  groupRow("GET /groups/{group}/job", { id: "welcome" }),
  groupRow("GET /groups/{group}/job/stream", { id: "welcome" }),
  groupRow("GET /groups/{group}/results"),
  groupRow("GET /groups/{group}/statistics"),
  groupRow("GET /groups/{group}/versions"),
  row(CONSUME, "GET /groups/{group}/job/history", async (user) => {
    return { group: await objects.workGroup(user), id: "welcome" };
  }, { note: "all topics of the group, and the topics of its history for what is in them" }),
  ...(["GET /jobs/search", "POST /jobs/search"] as const).map((route) =>
    row(CONSUME, route, async (user) => ({ group: await objects.workGroup(user) }), {
      note: "all topics of each group, and the topic of its history for the jobs in that",
    })
  ),
  groupRow("GET /groups/{group}/job/timeline", { id: "welcome" }),
  groupRow("GET /groups/{group}/job/step", { id: "welcome", name: "a" }),
  row(INSPECT, "POST /groups/{group}/job/download", async (user) => {
    return { group: await objects.workGroup(user), id: "welcome", ...firstPiece };
  }, { note: "all topics of the group" }),
  row(PRODUCE, "POST /groups/{group}/job/signal", async (user) => {
    return { group: await objects.workGroup(user), id: "welcome", name: "go" };
  }, { note: "the topic of the job; also `consume` for the signal `trilog-wake`" }),
  {
    ...row(CONSUME, "POST /groups/{group}/rerun", async (user) => {
      return { group: await objects.workGroup(user), id_prefix: "nothing" };
    }, { note: "also for the history, and `produce` to add the jobs" }),
    // A user without any grant is refused earlier, when the route inspects the group.
    denial: "consume permission for orders",
  },
  stepRow("step", {}, "`produce` for the topics of its messages"),
  row(CONSUME, "POST /topics/{topic}/groups/{group}/values", async (user) => (
    { group: await objects.workGroup(user), ...job }
  )),
  row(CONSUME, "POST /topics/{topic}/groups/{group}/upload", async (user) => {
    const piece = { name: "page", upload: { id: "v", bytes: 1 }, from: 0, text: "1" };
    return { group: await objects.workGroup(user), ...job, ...piece };
  }),
  row(CONSUME, "POST /topics/{topic}/groups/{group}/download", async (user) => (
    { group: await objects.workGroup(user), ...job, ...firstPiece }
  )),
  stepRow("save", {}),
  row(CONSUME, "POST /topics/{topic}/groups/{group}/version", async (user) => {
    return { group: await objects.workGroup(user), ...job, version: 1 };
  }),
  row(CONSUME, "POST /topics/{topic}/groups/{group}/restart", async (user) => {
    return { group: await objects.workGroup(user), ...job, version: 1, state: 1 };
  }, { note: "`produce` for the topics of its messages" }),
  row(INSPECT, "POST /topics/{topic}/groups/{group}/log", async (user) => {
    return { group: await objects.workGroup(user), address: "orders/0/0", attempt: 1, lines: "a" };
  }, { note: "`produce` for the topic of log lines" }),
  stepRow("wait", { seconds: 1 }, "`produce` and `inspect` for the topics of children"),
  groupRow("POST /groups/{group}/jobs/retry", { state: "dead" }),
  groupRow("POST /groups/{group}/jobs/cancel", { id: "welcome" }),
  row(PRODUCE, "GET /topics/{topic}/schedules"),
  row(PRODUCE, "GET /topics/{topic}/schedules/{name}", schedule),
  row(PRODUCE, "PUT /topics/{topic}/schedules/{name}", { ...schedule, cron: "0 0 1 1 *" }),
  row(PRODUCE, "POST /topics/{topic}/schedules/{name}/pause", schedule),
  row(PRODUCE, "POST /topics/{topic}/schedules/{name}/resume", schedule),
  row(PRODUCE, "POST /topics/{topic}/schedules/{name}/run", schedule),
  row(PRODUCE, "DELETE /topics/{topic}/schedules/{name}", schedule),
];

const entry = { key: "app/mode" };
const prefix = { prefix: "app/" };
const wholePrefix = { note: "the whole prefix" };
const fenced = { note: "`consume` for the key of a fence" };

const storeRows: readonly Row[] = [
  row("login", "GET /store"),
  row("consume kv:app/*", "GET /kv", prefix, wholePrefix),
  row("consume kv:app/mode", "GET /kv/{key}", entry),
  row("produce kv:app/mode", "PUT /kv/{key}", { ...entry, value: "on" }, fenced),
  row("produce kv:app/mode", "PATCH /kv/{key}", { ...entry, ttl_seconds: 60 }, fenced),
  row("produce kv:app/mode", "DELETE /kv/{key}", entry, fenced),
  row("consume kv:app/*", "GET /watch", prefix, wholePrefix),
  row("login", "GET /dashboard/locks", {}, { note: "shows the locks that the user may read" }),
  row("login", "GET /dashboard/keys", {}, { note: "shows the keys that the user may read" }),
];

const dashboardRows: readonly Row[] = [
  row("nothing", DASHBOARD_FILES, {}, { note: "also its scripts and styles" }),
  row("login", "GET /dashboard/events"),
  row("login", "GET /dashboard/topic", { topic }),
  row(CLUSTER, "GET /dashboard/history", {}, {
    note: "the audit log in it",
    shows: (body) => JSON.parse(body).acts !== null,
  }),
  row(CLUSTER, "GET /dashboard/raft", async (user) => {
    await objects.entryWithText(user);
    return { subject: "managers", after: "" };
  }, {
    note: "the text of the managers' entries; `consume` for those of a partition",
    shows: (body) => JSON.stringify(JSON.parse(body).nodes[0].entries).includes(topic),
  }),
  row(CONSUME, "GET /dashboard/group", async (user) => ({
    group: (await objects.consumerGroup(user)).group,
  }), { note: "one topic of the group; shows the members of the user's topics" }),
  row(INSPECT, "GET /dashboard/work", async (user) => ({ group: await objects.workGroup(user) }), {
    note: "all topics of the group",
  }),
  row(INSPECT, "GET /dashboard/queue", async (user) => ({ group: await objects.workGroup(user) }), {
    note: "all topics of the group",
  }),
  row(CONSUME, "GET /dashboard/messages", { topic, partition: 0 }),
  row(CONSUME, "GET /dashboard/message", { topic, partition: 0, offset: 0, part: "value" }),
  row(INSPECT, "GET /dashboard/count", async (user) => ({
    group: await objects.workGroup(user),
    state: "dead",
  }), { note: "all topics of the group" }),
  row(CONSUME, "GET /dashboard/search", { topic, key: "k" }),
  row(CLUSTER, "POST /dashboard/operation", { operation: "rebalance", preview: "true" }, {
    note: "a preview",
  }),
  operationRow(CLUSTER, "drain", { broker }),
  operationRow(CLUSTER, "cancel_drain", { broker }),
  operationRow(CLUSTER, "rebalance"),
  operationRow(CLUSTER, "lead", { topic, partition: 0, broker }),
  operationRow(CLUSTER, "move", { topic, partition: 0, to: broker }),
  operationRow(CONSUME, "reset_group", { topic, group: "empty", to: "latest" }),
];

export const httpRows: readonly Row[] = [...apiRows, ...jobRows, ...storeRows, ...dashboardRows];
