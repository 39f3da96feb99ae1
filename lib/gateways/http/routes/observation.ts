/**
 * This module implements the monitoring routes, which report the health of this manager and the
 * metrics of all servers.
 *
 * `/health` returns 503 if no quorum of managers responds within a second. `/health/ready` also
 * returns 503 until the server knows the users and its own broker is registered, and with
 * `caught_up=true` until it has caught up. `/metrics` scrapes every server and labels its metrics with
 * `server` and `role`. A server that does not respond gets `trilog_up 0`.
 * Only the leader of a partition reports its metrics, so sums across servers are correct.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { utf8 } from "../../../base/encoding/bytes.ts";
import { type Clock, yieldToEventLoop } from "../../../base/time/clock.ts";
import { metric } from "../../../base/metric_catalog.ts";
import { type MetricFamily, prometheusText } from "../../../base/metrics.ts";
import { type ErrorCode, toTrilogError, TrilogError } from "../../../base/errors.ts";
import { metadataMethod } from "../../../protocol/mod.ts";
import type { ApiClient, Exchange } from "../exchange.ts";
import { failure, type HttpResponse, success, text } from "../message.ts";

/** The queries about individual servers that the queue client does not provide. */
export interface Observation {
  /** The name of the manager that serves the API. */
  readonly name: string;
  /** Resolves when a quorum has confirmed a read at this manager. Rejects with `unavailable`. */
  ready(deadlineMs: number): Promise<void>;
  /** Returns what the server still lacks for serving requests, or null if it has started. */
  readonly startupObstacle?: () => string | null;
  /** Returns why the server is not an available voter everywhere yet, or null if it has been one. */
  readonly catchUpObstacle?: (deadlineMs: number) => Promise<string | null>;
  /** Fetches the metrics of the server at an address. */
  metrics(address: string, deadlineMs: number): Promise<readonly MetricFamily[]>;
}

/** The readiness probe fails if no quorum responds within this time. */
const READY_MS = 1_000;
/** A longer inquiry continues, and a later probe gets its result. */
const CATCH_UP_MS = 2_000;
/** It allows for a busy server with many queues, and is half of Prometheus's default timeout. */
const SCRAPE_MS = 5_000;
/** Formatting this much text takes a few milliseconds. */
const CHARACTERS_PER_TURN = 256 * 1024;
const PROMETHEUS = "text/plain; version=0.0.4; charset=utf-8";

export function observationHandlers(
  client: ApiClient,
  observation: Observation,
  httpFamilies: () => MetricFamily[],
) {
  const { name: server, startupObstacle, catchUpObstacle } = observation;
  const scrape = async (exchange: Exchange) => {
    const metrics = await scrapeCluster(client, observation, exchange);
    const role = metrics.find((item) => item.server === server)?.role ?? "manager";
    metrics.push({ role, server, families: httpFamilies() });
    const body = await formatMetrics(metrics, client.clock);
    return { ...text(body, PROMETHEUS), sharedBytes: utf8(body) };
  };
  let running: Promise<HttpResponse> | null = null;
  return {
    "GET /health": (exchange: Exchange) => health(observation, exchange),
    "GET /health/live": () => Promise.resolve(success({ manager: server, live: true })),
    "GET /health/ready"(exchange: Exchange) {
      // The declaration omits this parameter, because the route would then refuse all others.
      const requiresCatchUp = exchange.parameters.flag("caught_up");
      return health(observation, exchange, async () => {
        const obstacle = startupObstacle?.() ?? null;
        if (obstacle !== null || !requiresCatchUp) return obstacle;
        return await catchUpObstacle?.(Math.min(CATCH_UP_MS, exchange.remainingMs())) ?? null;
      });
    },
    async "GET /metrics"(exchange: Exchange) {
      // A request that waited for its turn behind a silent server would have no time left.
      running ??= scrape(exchange).finally(() => running = null);
      return await running;
    },
  };
}

/**
 * Answers a health probe. A manager is live if it responds, and ready if it reaches a quorum.
 * Probes need no login, so the response names no other server.
 */
async function health(
  observation: Observation,
  { remainingMs }: Exchange,
  findObstacle?: () => Promise<string | null>,
): Promise<HttpResponse> {
  const fields = { manager: observation.name, live: true };
  const unready = (code: ErrorCode, reason: string) =>
    failure(new TrilogError(code, `Cannot serve requests: ${reason}`), { ...fields, ready: false });
  try {
    await observation.ready(Math.min(READY_MS, remainingMs()));
  } catch (thrown) {
    return unready(toTrilogError(thrown).code, "no quorum of managers confirms reads");
  }
  const obstacle = await findObstacle?.() ?? null;
  if (obstacle !== null) return unready("unavailable", obstacle);
  return success({ ...fields, ready: true });
}

/** The metrics of one server. */
interface ServerMetrics {
  readonly role: string;
  readonly server: string;
  readonly families: readonly MetricFamily[];
}

/**
 * Formats the metrics of all servers as Prometheus text. It regularly yields to the event loop,
 * because with ten thousand partitions formatting the whole text takes as long as an election
 * timeout.
 */
async function formatMetrics(metrics: readonly ServerMetrics[], clock: Clock): Promise<string> {
  // The role is needed because a manager and a broker may have the same name, such as that of
  // their machine.
  const parts = metrics.flatMap(({ role, server, families }) =>
    families.map((family) => ({ labels: ["server", server, "role", role], family }))
  );
  let output = "";
  let yieldedAt = -Infinity;
  for (const sameName of Map.groupBy(parts, ({ family }) => family.name).values()) {
    if (output.length - yieldedAt >= CHARACTERS_PER_TURN) {
      await yieldToEventLoop(clock);
      yieldedAt = output.length;
    }
    output += prometheusText(sameName);
  }
  return output;
}

/** Scrapes all servers. A server that does not respond is reported as down. */
async function scrapeCluster(
  client: ApiClient,
  observation: Observation,
  { remainingMs }: Exchange,
): Promise<ServerMetrics[]> {
  const request = { topics: [], consistency: "stale" } as const;
  const { managers, brokers } = await client.managers.request(
    metadataMethod,
    request,
    remainingMs(),
  );
  const scrape = async (role: string, { id, address }: { id: string; address: string }) => {
    const families = await observation.metrics(address, Math.min(SCRAPE_MS, remainingMs()))
      .catch(ignoreBecause("`trilog_up` reports it", null));
    const up = metric("trilog_up", families === null ? 0 : 1);
    return { role, server: id, families: [up, ...families ?? []] };
  };
  // A manager and a broker at the same address are one server, which reports the metrics of both.
  const isAt = ({ address }: { address: string }) => (other: { address: string }) =>
    other.address === address;
  const standaloneBrokers = brokers.filter((broker) => !managers.some(isAt(broker)));
  return await Promise.all([
    ...managers.map((item) => scrape(brokers.some(isAt(item)) ? "server" : "manager", item)),
    ...standaloneBrokers.map((broker) => scrape("broker", broker)),
  ]);
}
