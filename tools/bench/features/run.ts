/**
 * `deno task bench features` times singleton jobs, signals, children, the checks of values, consumers and
 * the search on one server, with a small and a large input and through each interface. It then compares
 * clusters of one, two and three servers. `--only WORD` selects the rows whose titles contain a word.
 */

import { parseArgs } from "@std/cli/parse-args";
import { join } from "@std/path";
import { Client } from "../../../lib/client/mod.ts";
import { type Harness, nowMs, withHarness } from "../../harness/harness.ts";
import { startServer } from "../../harness/one_server.ts";
import { findModernPython, PACKAGE, pythonWithTools } from "../../harness/python_tools.ts";
import { Servers } from "../../harness/servers.ts";
import { formatInteger, median, report } from "../figures.ts";
import { type Load, LOADS, runJobs } from "./loads.ts";

const ROUNDS = 3;
const TIMEOUT_MS = 300_000;
const SINGLE_JOBS = 300;
const BACKLOG_JOBS = 10_000;

const only = String(parseArgs(Deno.args, { string: ["only"] }).only ?? "");
let names = 0;

/** Returns the median of some rounds, each of which gets a new name for its queue. */
async function medianMs(round: (name: string) => Promise<number>): Promise<string> {
  const times: number[] = [];
  for (let at = 0; at < ROUNDS; at += 1) times.push(await round(`q${names += 1}`));
  const ms = median(times);
  return ms < 100 ? ms.toFixed(1) : formatInteger(ms);
}

async function startPython(harness: Harness, address: string) {
  if (findModernPython() === null) return null;
  const words = [await pythonWithTools(), "-B", join(import.meta.dirname!, "loads.py"), address];
  const program = harness.startCommand("env", `PYTHONPATH=${join(PACKAGE, "src")}`, ...words);
  return async (load: string, name: string, size: number): Promise<number> => {
    const from = program.lines("stdout").length;
    await program.write(`${load} ${name} ${size}\n`);
    return Number((await program.line("stdout", /^\d/, { from, timeoutMs: TIMEOUT_MS })).text);
  };
}

async function timeFeatures(harness: Harness): Promise<void> {
  const address = await startServer(harness);
  const client = await Client.connect({ bootstrap: [address] });
  harness.defer(() => client.close());
  const python = await startPython(harness, address);
  const rows: string[][] = [];
  for (const [load, { title, sizes, prepare, library, http }] of Object.entries<Load>(LOADS)) {
    for (const size of title.includes(only) ? sizes : []) {
      const cellOf = (time: ((name: string) => Promise<number>) | null | undefined) =>
        !time ? "" : medianMs(async (name) => {
          await prepare?.(client, name, size);
          return await time(name);
        });
      rows.push([
        title.replace("N", formatInteger(size)),
        await cellOf((name) => library(client, name, size)),
        await cellOf(python && ((name) => python(load, name, size))),
        await cellOf(http && ((name) => http(`http://${address}`, name, size))),
      ]);
      console.error(rows.at(-1)!.join("; "));
    }
  }
  await report(only ? null : "features", ["ms", "TypeScript", "Python", "HTTP"], rows);
}

async function timeCluster(harness: Harness, count: number): Promise<string[]> {
  const servers = new Servers(harness, count);
  await servers.started(1);
  for (let number = 2; number <= count; number += 1) {
    await servers.started(number, "--join", servers.addresses[0]);
  }
  const client = await Client.connect({ bootstrap: servers.addresses });
  harness.defer(() => client.close());
  const queue = client.queue<number, number>("jobs");
  await queue.process((job) => job.data, { concurrency: 100 }).ready;
  await servers.waitForSize(count, count === 2 ? 1 : count);
  const backlog = async () => {
    const startMs = nowMs();
    await runJobs(queue, BACKLOG_JOBS);
    return nowMs() - startMs;
  };
  const single = async () => {
    const startMs = nowMs();
    for (let at = 0; at < SINGLE_JOBS; at += 1) await (await queue.add(at)).result();
    return (nowMs() - startMs) / SINGLE_JOBS;
  };
  return [`${count}`, await medianMs(backlog), await medianMs(single)];
}

await withHarness(timeFeatures);
if ("servers".includes(only)) {
  const rows: string[][] = [];
  for (const count of [1, 2, 3]) rows.push(await withHarness((one) => timeCluster(one, count)));
  const titles = [`${formatInteger(BACKLOG_JOBS)} jobs, ms`, "a job and its result, ms"];
  console.log();
  await report(only ? null : "cluster sizes", ["servers", ...titles], rows);
}
