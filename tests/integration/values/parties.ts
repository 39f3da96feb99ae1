/**
 * This module holds the TypeScript and the HTTP side of `values_test.ts`. Like
 * python/tests/values_app.py, each has a sender, and a worker that passes its input along every path
 * and reports what arrives.
 */

import { parseExactly } from "../../../lib/monitor/dashboard/page/jobs/job_text.js";
import { eventually } from "../../../tools/harness/harness.ts";
import type { Client } from "../../../lib/client/mod.ts";

export const PARTIES = ["typescript", "python", "http"] as const;
/** A sender replaces this string with a value that JSON cannot represent. */
export const LOSSY_MARK = "$lossy";

export interface Case {
  readonly name: string;
  readonly seed: number;
  readonly text: string;
  readonly sender: string;
  readonly worker: string;
  readonly child: string;
  /** Whether the value also passes an event, a restart, progress and the store. */
  readonly usesLibraryPaths: boolean;
}

export type Outcome = {
  readonly result?: string;
  readonly progress?: string;
  readonly error?: string;
};
export type Report = (name: string, path: string, text: string) => void;

const SETTINGS = { retries: 0 };
const LOSSY = [NaN, -Infinity, new Map([[1, 2]]), new Set([1]), () => {}, new Date(NaN), /a/];
const RARELY = "0 0 29 2 *";

export const queueOf = (client: Client, name: string) => client.queue(name, SETTINGS);
const eventOf = (client: Client, worker: string) => client.event(`for-${worker}`);
export const subscriptionOf = (client: Client, worker: string) =>
  eventOf(client, worker).subscription("report");

/** A large number gets an exponent, so that a rounded integer does not look like an exact one. */
function textOf(value: unknown): string {
  return JSON.stringify(value ?? null, (_, part) => {
    if (typeof part === "bigint") return JSON.rawJSON(`${part}`);
    return typeof part === "number" ? JSON.rawJSON(part.toExponential()) : part;
  });
}

function valueOf({ text, seed }: Case): unknown {
  return JSON.parse(text, (_, value, { source } = {}) => {
    if (value === LOSSY_MARK) return LOSSY[seed % LOSSY.length];
    return /^-?\d+$/.test(source) && !Number.isSafeInteger(value) ? BigInt(source) : value;
  });
}

export async function sendInTypeScript(client: Client, one: Case): Promise<Outcome> {
  const [queue, data, { name, child }] = [queueOf(client, one.worker), valueOf(one), one];
  try {
    const job = await queue.add(data, { headers: { case: name, child } });
    await job.signal("signal", data);
    const headers = { case: name, path: "schedule" };
    await queue.schedules.set(name, { cron: RARELY, data, headers });
    await queue.schedules.runNow(name);
    const progress = one.usesLibraryPaths ? await sendOnLibraryPaths(client, one, data) : undefined;
    return { result: textOf(await job.result({ timeoutMs: 120_000 })), progress };
  } catch (error) {
    return { error: error.message };
  }
}

/**
 * Returns the progress that arrives. Its job runs until it finds the value in the store. Both values
 * are in a list, because null is no progress, and the store keeps a string without quotes.
 */
async function sendOnLibraryPaths(client: Client, { name, worker }: Case, data: unknown) {
  const [queue, on] = [queueOf(client, worker), (path) => ({ headers: { case: name, path } })];
  await eventOf(client, worker).publish(data, on("event"));
  await queue.add(data, on("restart"));
  for await (const { progress } of (await queue.add(data, on("store"))).watch()) {
    if (progress === null) continue;
    await client.kv.set(name, [data]);
    return textOf(progress[0]);
  }
}

export function workInTypeScript(client: Client, report: Report) {
  const reportArrival = async (job) => {
    let { data, headers } = job;
    if (headers.path === "restart" && job.restarts === 0) await job.restart(data);
    if (headers.path === "store") {
      job.progress([data]);
      [data] = (await eventually("the key", () => client.kv.get(headers.case))).json();
    }
    report(headers.case, headers.path, textOf(data));
    return data;
  };
  const passOn = async (job) => {
    const { data, headers } = job;
    if (headers.path) return await reportArrival(job);
    const step = await job.step("step", () => data);
    await job.step("save", () => job.save("cursor", data));
    const { value: signal } = await job.waitFor("signal");
    const [{ result: outcome }] = await job.children("children", [
      queueOf(client, headers.child).child(data, { headers: { ...headers, path: "child" } }),
    ]);
    const cursor = await job.step("read", () => job.saved("cursor"));
    const seen = { input: data, step, cursor, signal, outcome };
    for (const [path, value] of Object.entries(seen)) report(headers.case, path, textOf(value));
    job.send(queueOf(client, headers.child), data, { headers: { ...headers, path: "sent" } });
    return data;
  };
  return [
    queueOf(client, "typescript").process(passOn, { concurrency: 32 }),
    subscriptionOf(client, "typescript").process(reportArrival),
  ];
}

/** Calls the API. The JSON `text` replaces the value "$text". Responses are read as the dashboard does. */
async function call(address: string, line: string, fields?: object, text = "") {
  const [method, path] = line.split(" ");
  const body = fields && JSON.stringify(fields).replace('"$text"', () => text);
  const response = await fetch(`http://${address}${path}`, { method, body });
  const answer = parseExactly(await response.text());
  if (!response.ok) throw new Error(answer.message);
  return answer;
}

export async function sendOverHttp(server: string, one: Case): Promise<Outcome> {
  const { name, text, worker, child } = one;
  const [topic, job, json] = [`/topics/${worker}`, `/groups/${worker}/job`, "$text"];
  try {
    const message = { json, headers: { case: name, child } };
    const { address } = await call(server, `POST ${topic}/messages`, message, text);
    await call(server, `POST ${job}/signal`, { address, name: "signal", value: json }, text);
    const schedule = { cron: RARELY, json, headers: { case: name, path: "schedule" } };
    await call(server, `PUT ${topic}/schedules/${name}`, schedule, text);
    await call(server, `POST ${topic}/schedules/${name}/run`, {});
    for (;;) {
      const { job: status } = await call(server, `GET ${job}?address=${address}&wait_seconds=20`);
      if (status.state === "done") return { result: JSON.stringify(status.result) };
      if (status.ended) return { error: status.error.message };
    }
  } catch (error) {
    return { error: error.message };
  }
}

export async function workOverHttp(server: string, report: Report, stop: AbortSignal) {
  const post = (route: string, fields: object, text?: string) =>
    call(server, `POST /topics/http/groups/http/${route}`, fields, text);
  const run = async ({ job, message, headers, steps }) => {
    const stored = Object.fromEntries(steps.map(({ name, value }) => [name, value ?? null]));
    const finish = (seen: Record<string, string>, messages: object[] = []) => {
      for (const [path, text] of Object.entries(seen)) report(headers.case, path, text);
      return post("done", { job, result: "$text", messages }, message);
    };
    if (headers.path) return await finish({ [headers.path]: message });
    if (!("step" in stored)) {
      await post("step", { job, name: "step", value: "$text" }, message);
      await post("save", { job, name: "cursor", value: "$text" }, message);
    }
    const signal = await post("wait", { job, name: "signal", signals: ["signal"] });
    if (signal.suspended) return;
    if (!("children" in stored)) {
      const own = { case: headers.case, path: "child" };
      const children = [{ topic: headers.child, json: "$text", headers: own }];
      return await post("wait", { job, name: "children", children }, message);
    }
    const { step, cursor, children: [{ result: outcome }] } = stored;
    const texts = Object.entries({ step, cursor, signal: signal.value.value, outcome })
      .map(([path, value]) => [path, JSON.stringify(value ?? null)]);
    const sent = {
      topic: headers.child,
      text: message,
      headers: { case: headers.case, path: "sent" },
    };
    return await finish({ input: message, ...Object.fromEntries(texts) }, [sent]);
  };
  while (!stop.aborted) {
    await Promise.all((await post("take", { max: 20, wait_seconds: 1 })).jobs.map(run));
  }
}
