/**
 * This profiler (`deno run -A tools/bench/allocations.ts`) shows what three servers with TLS, a user
 * and twelve queues allocate for a job at 50 jobs a second, including their idle work. The servers
 * run from source, so that functions keep their names. It takes a minute.
 *
 * "heap" is all objects, "surviving" those that no young collection has freed, and "buffers" the memory
 * outside the heap. Compare only runs whose adds took similar times: starved servers form larger
 * batches, and then allocate much less for a job.
 *
 *     --checkout FOLDER    the source of the servers and the client (default: this one)
 *     --seconds N          the length of each of the three measurements (default 8)
 *     --rows N             the number of functions in each list (default 20)
 *     --save FILE          writes the bytes of every call stack to this file, as JSON
 */

import { parseArgs } from "@std/cli/parse-args";
import { basename, join, resolve, toFileUrl } from "@std/path";
import type { Client } from "../../lib/client/mod.ts";
import { freeAddress, type Harness, ROOT, sleep, withHarness } from "../harness/harness.ts";
import { median } from "./figures.ts";
import { spentMicros } from "./processor_time.ts";

const QUEUES = 12;
const JOBS_PER_SECOND = 50;
/** Optimized code allocates less, so the servers first run this many jobs in each queue. */
const WARM_JOBS = 300;

/** A call stack, with the innermost function first, and the bytes that it has allocated. */
type Sample = readonly [stack: readonly string[], bytes: number];
type Inspector = <Result>(method: string, params?: object) => Promise<Result>;
/** Starts a measurement in one server, and returns the function that ends it. */
type Meter = (inspector: Inspector) => Promise<() => Promise<Sample[]>>;

interface ProfileNode {
  readonly callFrame: { readonly functionName: string; readonly url: string };
  readonly selfSize: number;
  readonly children: readonly ProfileNode[];
}

async function connectInspector(harness: Harness, url: string): Promise<Inspector> {
  const socket = new WebSocket(url);
  harness.defer(() => socket.close());
  await new Promise((opened) => socket.onopen = opened);
  return (method, params = {}) =>
    new Promise((resolve, reject) => {
      socket.onmessage = ({ data }) => {
        const { id, result, error } = JSON.parse(data);
        if (error !== undefined) reject(new Error(`Cannot call ${method}: ${error.message}`));
        else if (id !== undefined) resolve(result);
      };
      socket.send(JSON.stringify({ id: 1, method, params }));
    });
}

function samplesOf(node: ProfileNode, callers: readonly string[]): Sample[] {
  const { functionName, url } = node.callFrame;
  // A built-in function has no file, and counts as a part of its caller.
  const stack = url === "" ? callers : [`${functionName} ${basename(url)}`, ...callers];
  return [[stack, node.selfSize], ...node.children.flatMap((child) => samplesOf(child, stack))];
}

const heapMeter = (includesYoung: boolean): Meter => async (inspector) => {
  await inspector("HeapProfiler.startSampling", {
    samplingInterval: 4096,
    includeObjectsCollectedByMajorGC: true,
    includeObjectsCollectedByMinorGC: includesYoung,
  });
  return async () => {
    await inspector("Runtime.evaluate", { expression: `gc({ type: "minor" })` });
    const { profile } = await inspector<{ profile: { head: ProfileNode } }>(
      "HeapProfiler.stopSampling",
    );
    return samplesOf(profile.head, []);
  };
};

/** V8's profiler misses the content of arrays above 64 bytes, which lies outside the heap. */
const COUNT_BUFFERS = `{
  globalThis.bufferSamples = [];
  const count = (array) => {
    if (array.byteLength > 64) {
      const lines = new Error().stack.split("\\n").slice(3);
      bufferSamples.push([lines.map((line) => line.replace(/^ +at |file:.*\\//g, "")), array.byteLength]);
    }
    return array;
  };
  const { slice } = Uint8Array.prototype;
  Uint8Array.prototype.slice = function (...range) { return count(slice.apply(this, range)); };
  for (const name of ["ArrayBuffer", "Uint8Array", "Uint32Array", "Int32Array", "Float64Array"]) {
    globalThis[name] = new Proxy(globalThis[name], {
      construct: (Type, args) => args[0] instanceof ArrayBuffer ? new Type(...args) : count(new Type(...args)),
    });
  }
}`;

const bufferMeter: Meter = async (inspector) => {
  await inspector("Runtime.evaluate", { expression: COUNT_BUFFERS });
  return async () => {
    const params = { expression: "JSON.stringify(bufferSamples)" };
    const { result } = await inspector<{ result: { value: string } }>("Runtime.evaluate", params);
    return JSON.parse(result.value);
  };
};

/** The buffers come last, because counting them slows a server for good. */
const METERS = { heap: heapMeter(true), surviving: heapMeter(false), buffers: bufferMeter };

async function startCluster(harness: Harness, checkout: string) {
  const folder = harness.temporaryDirectory();
  const file = (name: string) => join(folder, name);
  const [v8Flags] = Deno.readTextFileSync(join(checkout, "lib/terminal/deno_options.txt"))
    .split("\n");
  const main = ["-A", "--no-check", v8Flags, join(checkout, "main.ts")];
  const trilog = (...words: string[]) => harness.runOk(["run", ...main, ...words]);
  Deno.writeTextFileSync(file("token"), crypto.randomUUID(), { mode: 0o600 });
  const password = crypto.randomUUID();
  Deno.writeTextFileSync(file("password"), password, { mode: 0o600 });
  await trilog("tls", "init", file("tls"), "127.0.0.1");
  const bootstrap = [freeAddress(), freeAddress(), freeAddress()];
  const access = ["--token-file", file("token"), "--tls-ca", file("tls/ca.pem")];
  const servers = bootstrap.map((address, at) =>
    harness.start(
      ...["run", `--inspect=${freeAddress()}`, ...main, "server", "--data", file(`${at}`)],
      ...["--listen", address, "--join", bootstrap.join(), ...access],
      ...["--tls-cert", file("tls/127.0.0.1.pem"), "--tls-key", file("tls/127.0.0.1.key")],
    )
  );
  const inspectors = await Promise.all(servers.map(async (server) => {
    await server.line("stderr", /registered/);
    return await connectInspector(harness, /ws:\S+/.exec(server.text("stderr"))![0]);
  }));
  await trilog("cluster", "open", "--bootstrap", bootstrap.join(), ...access);
  const user = ["shop", "--admin", "--new-password-file", file("password")];
  await trilog("user", "add", ...user, "--bootstrap", bootstrap.join(), ...access);
  const library = await import(toFileUrl(join(checkout, "lib/client/mod.ts")).href);
  const tlsCa = Deno.readTextFileSync(file("tls/ca.pem"));
  const client: Client = await library.Client.connect({ bootstrap, user: "shop", password, tlsCa });
  return { client, inspectors, pids: servers.map(({ pid }) => pid) };
}

/** Adds jobs at random times, and to random queues. Returns the milliseconds of each add. */
function addJobs(adders: readonly (() => Promise<unknown>)[], count: number): Promise<number[]> {
  const lengthMs = count / JOBS_PER_SECOND * 1_000;
  return Promise.all(Array.from({ length: count }, async () => {
    await sleep(Math.random() * lengthMs);
    const beganMs = performance.now();
    await adders[Math.floor(Math.random() * adders.length)]();
    return performance.now() - beganMs;
  }));
}

function printLargest(title: string, samples: readonly Sample[], rows: number): void {
  const sum = (some: readonly Sample[]) => Math.round(some.reduce((all, [, one]) => all + one, 0));
  const functions = [...Map.groupBy(samples, ([stack]) => stack[0] ?? "the runtime")]
    .map(([name, own]) => ({ name, bytes: sum(own) })).sort((a, b) => b.bytes - a.bytes);
  console.log(`${title}: ${sum(samples)} bytes for a job, on all servers together`);
  for (const { name, bytes } of functions.slice(0, rows)) console.log(`${bytes}`.padStart(8), name);
}

if (import.meta.main) {
  const { checkout, seconds, rows, save } = parseArgs(Deno.args, {
    string: ["checkout", "seconds", "rows", "save"],
    default: { checkout: ROOT, seconds: "8", rows: "20" },
  });
  await withHarness(async (harness) => {
    const { client, inspectors, pids } = await startCluster(harness, resolve(String(checkout)));
    const adders = await Promise.all(Array.from({ length: QUEUES }, async (_, at) => {
      const queue = client.queue(`q${at}`);
      await queue.process(() => "done", { concurrency: 10 }).ready;
      const add = () => queue.add(["x".repeat(90)]);
      for (let job = 0; job < WARM_JOBS; job += 1) await add();
      return add;
    }));
    await addJobs(adders, 2 * JOBS_PER_SECOND);
    const jobs = Number(seconds) * JOBS_PER_SECOND;
    const profiles: Record<string, Sample[]> = {};
    for (const [title, meter] of Object.entries(METERS)) {
      const stops = await Promise.all(inspectors.map(meter));
      const beforeMicros = spentMicros(pids);
      const addMs = median(await addJobs(adders, jobs)).toFixed(1);
      const micros = Math.round((spentMicros(pids) - beforeMicros) / jobs);
      const samples = (await Promise.all(stops.map((stop) => stop()))).flat();
      profiles[title] = samples.map(([stack, bytes]) => [stack, bytes / jobs]);
      console.log(
        `\nmedian add: ${addMs} ms; CPU time with the profiler: ${micros} µs a job`,
      );
      printLargest(title, profiles[title], Number(rows));
    }
    if (save !== undefined) Deno.writeTextFileSync(String(save), JSON.stringify(profiles));
    await client.close();
  }, Deno.execPath());
}
