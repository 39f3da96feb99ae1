/**
 * Routes by which the cluster is watched: health of this manager, metrics of all servers.
 *
 * `/health` returns 503 without a quorum of managers within a second, `/health/ready` also until a
 * server's own broker is registered. `/metrics` asks every server and labels its counts with `server`
 * and `role`; a silent one has `trilog_up 0`. Only a partition's leader reports it, so sums are right.
 */

import { type Clock, giveWay } from "../../base/clock.ts";
import {
  labelled,
  mergeFamilies,
  type MetricFamily,
  prometheusText,
  single,
} from "../../base/metrics.ts";
import { type ErrorCode, toTrilogError, TrilogError } from "../../base/errors.ts";
import { metadataMethod } from "../protocol/mod.ts";
import type { Exchange, Queue } from "./exchange.ts";
import { failure, type HttpAnswer, success, text } from "./message.ts";

/** What the API cannot ask by way of the queue: about single servers. */
export interface Observation {
  /** Name of the manager that serves the API. */
  readonly name: string;
  /** Resolves when a quorum has confirmed a read of this manager; rejects with `unavailable`. */
  ready(deadlineMs: number): Promise<void>;
  /** Whether the broker of this process is registered, where it has one. */
  readonly isRegistered?: (() => boolean) | undefined;
  /** What the server at an address counts. */
  metrics(address: string, deadlineMs: number): Promise<readonly MetricFamily[]>;
}

/** A quorum that does not answer within this time is none for a readiness probe. */
const READY_MS = 1_000;
const SCRAPE_MS = 1_000;
const PROMETHEUS = "text/plain; version=0.0.4; charset=utf-8";

export function observationHandlers(
  queue: Queue,
  observation: Observation,
  ownFamilies: () => MetricFamily[],
) {
  const { name: server, isRegistered } = observation;
  return {
    "GET /health": (exchange: Exchange) => health(observation, exchange),
    "GET /health/live": () => Promise.resolve(success({ manager: server, live: true })),
    "GET /health/ready": (exchange: Exchange) => health(observation, exchange, isRegistered),
    async "GET /metrics"(exchange: Exchange) {
      const counts = await clusterCounts(queue, observation, exchange);
      const role = counts.find((one) => one.server === server)?.role ?? "manager";
      counts.push({ role, server, families: ownFamilies() });
      return text(await textOf(counts, queue.clock), PROMETHEUS);
    },
  };
}

/**
 * A manager that answers is live; one that reaches a quorum is ready. Probes need no login, so the
 * answer names no other server.
 */
async function health(
  observation: Observation,
  { leftMs }: Exchange,
  isRegistered = () => true,
): Promise<HttpAnswer> {
  const fields = { manager: observation.name, live: true };
  const unready = (code: ErrorCode, state: string) =>
    failure(new TrilogError(code, `Cannot serve requests: ${state}`), { ...fields, ready: false });
  try {
    await observation.ready(Math.min(READY_MS, leftMs()));
  } catch (thrown) {
    return unready(toTrilogError(thrown).code, "no quorum of managers confirms reads");
  }
  if (!isRegistered()) return unready("unavailable", "this server's broker is not registered yet");
  return success({ ...fields, ready: true });
}

/** What one server counts. */
interface ServerCounts {
  readonly role: string;
  readonly server: string;
  readonly families: readonly MetricFamily[];
}

/**
 * The counts of all servers as one text. Each family is made in a turn of its own: with ten thousand
 * partitions all of them take as long as an election timeout.
 */
async function textOf(counts: readonly ServerCounts[], clock: Clock): Promise<string> {
  const families = counts.flatMap(({ role, server, families }) =>
    families.map((family) => ({ role, server, family }))
  );
  let all = "";
  for (const ofOneName of Map.groupBy(families, ({ family }) => family.name).values()) {
    await giveWay(clock);
    // A manager and a broker may have the same name, such as that of their machine.
    const labelledFamilies = ofOneName.map(({ role, server, family }) =>
      labelled(labelled(family, "role", role), "server", server)
    );
    all += prometheusText(mergeFamilies(labelledFamilies));
  }
  return all;
}

/** What all servers count; one that does not answer is down, and the others are shown. */
async function clusterCounts(
  queue: Queue,
  observation: Observation,
  { leftMs }: Exchange,
): Promise<ServerCounts[]> {
  const request = { topics: [], consistency: "stale" } as const;
  const { managers, brokers } = await queue.managers.request(metadataMethod, request, leftMs());
  const scrape = async (role: string, { id, address }: { id: string; address: string }) => {
    const families = await observation.metrics(address, Math.min(SCRAPE_MS, leftMs()))
      .catch(() => null);
    const help = "Whether the server answered in time.";
    const up = single("gauge", "trilog_up", help, families === null ? 0 : 1);
    return { role, server: id, families: [up, ...families ?? []] };
  };
  // A manager and a broker at one address are one server, which counts for both.
  const isAt = ({ address }: { address: string }) => (other: { address: string }) =>
    other.address === address;
  const apart = brokers.filter((broker) => !managers.some(isAt(broker)));
  return await Promise.all([
    ...managers.map((one) => scrape(brokers.some(isAt(one)) ? "server" : "manager", one)),
    ...apart.map((broker) => scrape("broker", broker)),
  ]);
}
