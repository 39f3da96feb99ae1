/**
 * PURE. The HTTP API's reference: what each route takes and answers. `GET /` serves it, and the
 * table of docs/http-api.md is compared with it.
 */

/** A type, not an interface, so that it counts as JSON. */
export type RouteReference = {
  readonly does: string;
  /** Names of parameters; `name = 1` has a default, `[name]` may be left out: see {@link namesIn}. */
  readonly takes: readonly string[];
  /** Fields of the answer beside `status`. */
  readonly answers: readonly string[];
};

const consumer = ["topic", "consumer_id"];
const job = ["job"];
const consume: RouteReference = {
  does: "take the consumer's next message; null where there is none",
  takes: [...consumer, "[partition]", "[request_id]"],
  answers: ["message", "partition", "offset", "[skipped]"],
};

/** By method and path. */
export const REFERENCE = {
  "GET /": { does: "this list", takes: [], answers: ["routes"] },
  "POST /session": {
    does: "begin a browser's session, which needs no token until the browser is closed",
    takes: [],
    answers: ["message"],
  },
  "POST /topics": {
    does: "create a topic",
    takes: ["name (or topic_name)", "number_of_partitions = 1"],
    answers: ["message"],
  },
  "GET /topics": { does: "list the topics", takes: ["[stale]"], answers: ["topics"] },
  "DELETE /topics": {
    does: "delete a topic with all its messages",
    takes: ["name (or topic_name)"],
    answers: ["message"],
  },
  "POST /producer/register": {
    does: "register a producer; makes a missing topic",
    takes: ["topic", "[request_id]"],
    answers: ["producer_id", "partition_count"],
  },
  "POST /producer/produce": {
    does: "append a message; the partitions take turns where none is named",
    takes: ["topic", "producer_id", "message", "[partition]", "[request_id]"],
    answers: ["partition", "offset"],
  },
  "DELETE /producer": {
    does: "delete a registration",
    takes: ["producer_id (or id)"],
    answers: ["message"],
  },
  "POST /consumer/register": {
    does: "register a consumer, which starts at the first message",
    takes: ["topic", "[partition]", "[request_id]"],
    answers: ["consumer_id", "partition_count"],
  },
  "POST /consumer/consume": consume,
  "GET /consumer/consume": { ...consume, does: "the same, for clients that are no browser" },
  "DELETE /consumer": {
    does: "delete a registration and its positions",
    takes: ["consumer_id (or id)"],
    answers: ["message"],
  },
  "POST /topics/{topic}/groups/{group}/take": {
    does: "take a work group's next jobs, each for the time of a lease",
    takes: ["max = 1", "wait_seconds = 0"],
    answers: ["jobs", "lease_seconds"],
  },
  "POST /topics/{topic}/groups/{group}/renew": {
    does: "begin a job's lease anew",
    takes: job,
    answers: ["lease_seconds"],
  },
  "POST /topics/{topic}/groups/{group}/done": { does: "finish a job", takes: job, answers: [] },
  "POST /topics/{topic}/groups/{group}/retry": {
    does: "have a job tried again; after the last retry it is dead",
    takes: [...job, "[pause_seconds]"],
    answers: [],
  },
  "POST /topics/{topic}/groups/{group}/release": {
    does: "put a job back as if it had not been taken",
    takes: [...job, "[pause_seconds]"],
    answers: [],
  },
  "POST /topics/{topic}/groups/{group}/reject": { does: "give a job up", takes: job, answers: [] },
  "GET /topics/{topic}/stream": {
    does: "messages as server-sent events, from now on or the `earliest`",
    takes: ["from = latest"],
    answers: ["events"],
  },
  "GET /size": {
    does: "count the messages that are left for a consumer",
    takes: [...consumer, "[partition]"],
    answers: ["size", "partitions"],
  },
  "GET /brokers": {
    does: "addresses, liveness, last heartbeat, partitions led and hosted",
    takes: ["[stale]"],
    answers: ["brokers"],
  },
  "GET /managers": {
    does: "addresses and liveness, and which one is the writer",
    takes: ["[stale]"],
    answers: ["writer", "managers"],
  },
  "POST /brokers/drain": {
    does: "empty a broker, or end that",
    takes: ["broker", "[cancel]"],
    answers: ["message"],
  },
  "POST /brokers/remove": {
    does: "delete the registration of a broker that holds nothing",
    takes: ["broker"],
    answers: ["message"],
  },
  "GET /health": {
    does: "whether this manager reaches a quorum",
    takes: [],
    answers: ["manager", "live", "ready"],
  },
  "GET /health/live": {
    does: "whether this process runs",
    takes: [],
    answers: ["manager", "live"],
  },
  "GET /health/ready": {
    does: "as /health; a server's broker must be registered",
    takes: [],
    answers: ["manager", "live", "ready"],
  },
  "GET /metrics": {
    does: "counters and gauges of all servers, as Prometheus text",
    takes: [],
    answers: [],
  },
} satisfies Record<string, RouteReference>;

export type RouteName = keyof typeof REFERENCE;

/** Second names that every route takes where it has the first. */
const ALIASES: Readonly<Record<string, readonly string[]>> = { topic: ["topic_name"] };

/** The names of parameters that a reference gives. */
export function namesIn({ takes }: RouteReference): string[] {
  const names = takes.flatMap((text) => text.match(/\b(?!or\b)[a-z_]+/g) ?? []);
  return names.flatMap((name) => [name, ...ALIASES[name] ?? []]);
}

/** Those of all routes. */
export const PARAMETERS: ReadonlySet<string> = new Set([
  ...Object.values(REFERENCE).flatMap(namesIn),
  "group",
]);
