/**
 * This module lists the interfaces that servers offer to programs, one item per line. The items are
 * HTTP routes with their parameters, versions of Kafka's protocol, SQS actions, and metrics with
 * their labels.
 */

import { toFileUrl } from "@std/path";
import { findInCheckout } from "./layouts.ts";

interface Route {
  readonly method: string;
  readonly path: string;
  run(exchange: unknown): unknown;
}

/**
 * A stub that accepts any access or call. Routes are run only to find the parameters that they
 * read.
 */
const anything: unknown = new Proxy(() => {}, {
  get: (_, name) => {
    if (name === "then") return undefined;
    if (name === Symbol.toPrimitive) return () => 0;
    return name === Symbol.iterator ? () => [anything].values() : anything;
  },
  apply: () => anything,
  construct: () => anything as object,
});

/**
 * Returns the parameter names that a route reads. Each gets a value, so that the route reads the
 * next.
 */
async function parametersOf(route: Route): Promise<string[]> {
  const found: string[] = [];
  const giving = (value: unknown) => (...names: string[]) => {
    found.push(...names);
    return value;
  };
  const parameters = {
    text: giving("a"),
    optionalText: giving(null),
    whole: giving(0),
    optionalWhole: giving(0),
    flag: giving(false),
    setDefault: () => {},
    // A handler reads a validated parameter by accessing its field.
    read: ({ takes = {} }: { takes?: Record<string, { alias?: string }> }) =>
      new Proxy({}, {
        get(_, name: string) {
          const alias = takes[name]?.alias;
          return giving(name === "jobs" ? undefined : anything)(name, ...alias ? [alias] : []);
        },
      }),
    requestId: () => giving("1")("request_id"),
  };
  // Up to 0.7.0, `signal` is the signal itself. In later releases it is a function that returns it.
  const signal = Object.assign(() => AbortSignal.any([]), { aborted: false });
  const given: Record<string | symbol, unknown> = {
    parameters,
    signal,
    isAbandoned: () => false,
    headers: {},
    received: { id: "" },
  };
  const exchange = new Proxy(given, { get: (own, name) => own[name] ?? anything });
  const ended = Promise.resolve().then(() => route.run(exchange)).catch(() => {
    // Ignore the error, and keep the parameters that were read before it.
  });
  // Some routes wait for an event that never happens.
  const late = new Promise((resolve) => setTimeout(resolve, 20));
  await Promise.race([ended, late]);
  return found;
}

export async function httpLines(source: string): Promise<string[]> {
  const { HttpApi } = await exportsOf(source, "gateways/http/api.ts");
  // Releases up to 0.5.0 import these handlers themselves.
  const passedIn = await exportsOf(source, "gateways/registrations/routes.ts");
  // Releases up to 0.7.0 call the client `queue`.
  const options = { client: anything, queue: anything, observation: anything, admission: anything };
  const api = new HttpApi({ ...options, ...passedIn });
  // Routes are indexed by path and then by method. Some releases keep them in a separate router.
  const byPath: Map<string, Map<string, Route>> = (api.router ?? api).routes;
  const routes = [...byPath.values()].flatMap((methods) => [...methods.values()]);
  const lines = routes.map(async (route) => {
    const line = `http ${route.method} ${route.path}`;
    return [line, ...(await parametersOf(route)).map((name) => `${line} ${name}`)];
  });
  return (await Promise.all(lines)).flat();
}

/** Imports a module of a checkout. A module that the checkout lacks has no exports. */
async function exportsOf(source: string, file: string) {
  const path = findInCheckout(source, file);
  return path === null ? {} : await import(`${toFileUrl(path)}`);
}

/**
 * Returns the supported Kafka requests, or an empty list if the checkout lacks Kafka's protocol.
 */
export async function kafkaLines(source: string): Promise<string[]> {
  const { apis = {} } = await exportsOf(source, "gateways/kafka/messages/mod.ts");
  const ranges = Object.entries<{ versions: readonly [number, number] }>(apis);
  return ranges.flatMap(([name, { versions: [from, to] }]) =>
    Array.from({ length: to - from + 1 }, (_, at) => `kafka ${name} ${from + at}`)
  );
}

export async function sqsLines(source: string): Promise<string[]> {
  const { ACTIONS = {} } = await exportsOf(source, "gateways/sqs/actions/mod.ts");
  return Object.keys(ACTIONS).map((action) => `sqs ${action}`);
}

/** Returns all declared metrics, including those that only some states of a cluster show. */
export async function declaredMetricLines(source: string): Promise<string[]> {
  const { METRICS = {} } = await exportsOf(source, "base/metric_catalog.ts");
  return Object.entries<{ type: string; labels: string[] }>(METRICS).flatMap((
    [name, { type, labels }],
  ) => [`${type} ${name}`, ...labels.map((label) => `${type} ${name} ${label}`)]);
}

/** Returns the metrics of a running cluster. `http` is the HTTP address of a manager. */
export async function metricLines(http: string): Promise<string[]> {
  const text = await (await fetch(`${http}/metrics`)).text();
  return text.split("\n").filter((line) => /^[a-z]/.test(line)).flatMap((line) => {
    const [, name, labels = ""] = /^(\w+)(?:\{(.*)\})?/.exec(line)!;
    const found = [...labels.matchAll(/(\w+)="(?:[^"\\]|\\.)*"/g)].map(([, label]) => label);
    return [`metric ${name}`, ...found.map((label) => `metric ${name} ${label}`)];
  });
}
