/**
 * What programs can use of servers, one thing a line: HTTP routes with their parameters, versions of
 * Kafka's protocol, and metrics with their labels.
 */

import { existsSync } from "@std/fs";
import { join, toFileUrl } from "@std/path";

interface Route {
  readonly method: string;
  readonly path: string;
  run(exchange: unknown): unknown;
}

/** Stands for anything: routes are asked what they read of a request, not what they do. */
const anything: unknown = new Proxy(() => {}, {
  get: (_, name) => {
    if (name === "then") return undefined;
    if (name === Symbol.toPrimitive) return () => 0;
    return name === Symbol.iterator ? () => [anything].values() : anything;
  },
  apply: () => anything,
  construct: () => anything as object,
});

/** The names that a route asks for; each has a value, so that it goes on to the next one. */
async function parametersOf(route: Route): Promise<string[]> {
  const found: string[] = [];
  const giving = (value: unknown) => (...names: string[]) => {
    found.push(...names);
    return value;
  };
  const parameters = {
    text: giving("a"),
    whole: giving(0),
    optionalWhole: giving(0),
    flag: giving(false),
    requestId: () => giving("1")("request_id"),
  };
  const given: Record<string | symbol, unknown> = { parameters, signal: AbortSignal.any([]) };
  const exchange = new Proxy(given, { get: (own, name) => own[name] ?? anything });
  const ended = Promise.resolve().then(() => route.run(exchange)).catch(() => {
    // What it read before counts.
  });
  // Some wait for what never comes.
  const late = new Promise((resolve) => setTimeout(resolve, 20));
  await Promise.race([ended, late]);
  return found;
}

export async function httpLines(source: string): Promise<string[]> {
  const folders = ["lib/queue/http", "lib/http"].map((path) => join(source, path));
  const folder = folders.find((path) => existsSync(path))!;
  const { HttpApi } = await import(`${toFileUrl(join(folder, "api.ts"))}`);
  const api = new HttpApi({ queue: anything, observation: anything, admission: anything });
  // By path, then by method; some releases have a router in the API.
  const byPath: Map<string, Map<string, Route>> = (api.router ?? api).routes;
  const routes = [...byPath.values()].flatMap((methods) => [...methods.values()]);
  const lines = routes.map(async (route) => {
    const line = `http ${route.method} ${route.path}`;
    return [line, ...(await parametersOf(route)).map((name) => `${line} ${name}`)];
  });
  return (await Promise.all(lines)).flat();
}

/** None where a checkout does not speak it. */
export async function kafkaLines(source: string): Promise<string[]> {
  const path = join(source, "lib/queue/kafka/messages/mod.ts");
  if (!existsSync(path)) return [];
  const { apis } = await import(`${toFileUrl(path)}`);
  const ranges = Object.entries<{ versions: readonly [number, number] }>(apis);
  return ranges.flatMap(([name, { versions: [from, to] }]) =>
    Array.from({ length: to - from + 1 }, (_, at) => `kafka ${name} ${from + at}`)
  );
}

/** Those of a running cluster, by the HTTP address of a manager. */
export async function metricLines(http: string): Promise<string[]> {
  const text = await (await fetch(`${http}/metrics`)).text();
  return text.split("\n").filter((line) => /^[a-z]/.test(line)).flatMap((line) => {
    const [, name, labels = ""] = /^(\w+)(?:\{(.*)\})?/.exec(line)!;
    const found = [...labels.matchAll(/(\w+)="(?:[^"\\]|\\.)*"/g)].map(([, label]) => label);
    return [`metric ${name}`, ...found.map((label) => `metric ${name} ${label}`)];
  });
}
