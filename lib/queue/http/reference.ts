/**
 * PURE. This module is the reference of the HTTP API. It lists the parameters and response fields
 * of each route. `GET /` serves it, and a test compares it with the table in docs/http-api.md.
 */

/**
 * The description of one route. `GET /` returns these keys, so their names are fixed. It is a type
 * alias because an interface is not assignable to `Json`.
 */
export type RouteReference = {
  /** What the route does. */
  readonly does: string;
  /**
   * The parameter names. `name = 1` has a default, and `[name]` is optional. See {@link namesIn}.
   */
  readonly takes: readonly string[];
  /** The fields of the response, in addition to `status`. */
  readonly answers: readonly string[];
};

const consumer = ["topic", "consumer_id"];
const job = ["job"];
const consume: RouteReference = {
  does: "return the consumer's next message, or null if there is none",
  takes: [...consumer, "[partition]", "[request_id]"],
  answers: ["message", "partition", "offset", "[skipped]"],
};

/** The routes, keyed by method and path. */
export const REFERENCE = {
  "GET /": { does: "list the routes", takes: [], answers: ["routes"] },
  "POST /session": {
    does: "start a browser session, which needs no token until the browser is closed",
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
    does: "register a producer, and create the topic if it does not exist",
    takes: ["topic", "[request_id]"],
    answers: ["producer_id", "partition_count"],
  },
  "POST /producer/produce": {
    does: "append a message; without a partition, messages are spread over all partitions",
    takes: ["topic", "producer_id", "message", "[partition]", "[request_id]"],
    answers: ["partition", "offset"],
  },
  "DELETE /producer": {
    does: "delete a producer's registration",
    takes: ["producer_id (or id)"],
    answers: ["message"],
  },
  "POST /consumer/register": {
    does: "register a consumer, which starts at the first message",
    takes: ["topic", "[partition]", "[request_id]"],
    answers: ["consumer_id", "partition_count"],
  },
  "POST /consumer/consume": consume,
  "GET /consumer/consume": {
    ...consume,
    does: "the same as POST, for clients other than browsers",
  },
  "DELETE /consumer": {
    does: "delete a consumer's registration and its offsets",
    takes: ["consumer_id (or id)"],
    answers: ["message"],
  },
  "POST /topics/{topic}/groups/{group}/take": {
    does: "lease the next jobs of a work group",
    takes: ["max = 1", "wait_seconds = 0"],
    answers: ["jobs", "lease_seconds"],
  },
  "POST /topics/{topic}/groups/{group}/renew": {
    does: "renew the lease of a job",
    takes: job,
    answers: ["lease_seconds"],
  },
  "POST /topics/{topic}/groups/{group}/done": {
    does: "mark a job as done",
    takes: job,
    answers: [],
  },
  "POST /topics/{topic}/groups/{group}/retry": {
    does: "retry a job later; after the last retry it becomes a dead job",
    takes: [...job, "[pause_seconds]"],
    answers: [],
  },
  "POST /topics/{topic}/groups/{group}/release": {
    does: "return a job to its group without counting the attempt",
    takes: [...job, "[pause_seconds]"],
    answers: [],
  },
  "POST /topics/{topic}/groups/{group}/reject": {
    does: "reject a job permanently",
    takes: job,
    answers: [],
  },
  "GET /topics/{topic}/stream": {
    does: "stream messages as server-sent events, starting at the `latest` or `earliest` " +
      "offset",
    takes: ["from = latest"],
    answers: ["events"],
  },
  "GET /size": {
    does: "count the messages that are left for a consumer",
    takes: [...consumer, "[partition]"],
    answers: ["size", "partitions"],
  },
  "GET /brokers": {
    does: "list the brokers with their addresses, liveness, last heartbeats and partitions",
    takes: ["[stale]"],
    answers: ["brokers"],
  },
  "GET /managers": {
    does: "list the managers with their addresses and liveness, and name the leader (`writer`)",
    takes: ["[stale]"],
    answers: ["writer", "managers"],
  },
  "POST /brokers/drain": {
    does: "move all replicas off a broker, or cancel that",
    takes: ["broker", "[cancel]"],
    answers: ["message"],
  },
  "POST /brokers/remove": {
    does: "delete the registration of a broker that has no replicas",
    takes: ["broker"],
    answers: ["message"],
  },
  "GET /health": {
    does: "check that this manager reaches a quorum",
    takes: [],
    answers: ["manager", "live", "ready"],
  },
  "GET /health/live": {
    does: "check that this process is running",
    takes: [],
    answers: ["manager", "live"],
  },
  "GET /health/ready": {
    does: "like /health, and also check that the server's broker is registered",
    takes: [],
    answers: ["manager", "live", "ready"],
  },
  "GET /metrics": {
    does: "return the metrics of all servers in Prometheus text format",
    takes: [],
    answers: [],
  },
} satisfies Record<string, RouteReference>;

export type RouteName = keyof typeof REFERENCE;

/** Alternative parameter names, which every route with the main name also accepts. */
const ALIASES: Readonly<Record<string, readonly string[]>> = { topic: ["topic_name"] };

/** Returns the parameter names that a route accepts. */
export function namesIn({ takes }: RouteReference): string[] {
  const names = takes.flatMap((text) => text.match(/\b(?!or\b)[a-z_]+/g) ?? []);
  return names.flatMap((name) => [name, ...ALIASES[name] ?? []]);
}

/** The parameter names of all routes. */
export const PARAMETERS: ReadonlySet<string> = new Set([
  ...Object.values(REFERENCE).flatMap(namesIn),
  "group",
]);
