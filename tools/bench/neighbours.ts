/**
 * This benchmark (`deno task bench neighbours [FOLDER...]`) runs twenty jobs a second on one server,
 * while kcat loads a compacted topic. It then replays a topic, and counts the bytes that the server
 * reads. Each round has a new server. It needs Linux and kcat.
 *
 *     --rounds N     the number of rounds (default 3)
 *     --messages N   the size of the load (default 3000000)
 */

import { parseArgs } from "@std/cli/parse-args";
import { walkSync } from "@std/fs";
import { type Harness, nowMs, withHarness } from "../harness/harness.ts";
import { Servers } from "../harness/servers.ts";
import { findProgram, outputOf } from "../harness/programs.ts";
import { type Build, comparedBuilds } from "./checkouts.ts";
import { comparedCells, measureInterleaved, median, refuse, report } from "./figures.ts";

const TITLES = [
  "longest wait of a job, ms",
  "its median latency, ms",
  "bulk messages a second",
  "bytes that a replay reads ÷ those stored",
];
const JOB_INTERVAL_MS = 50;
const WARM_UP_JOBS = 200;
const REPLAYED_MESSAGES = 500_000;

/** Returns the waits of the jobs that were added during `load`. */
async function waitsDuring(
  { library }: Build,
  address: string,
  load: () => Promise<void>,
): Promise<number[]> {
  const client = library.unconnected({ bootstrap: [address] });
  const queue = client.queue<number, number>("mail");
  const worker = queue.process(({ data }) => nowMs() - data, { concurrency: 10 });
  const runJob = async () => await (await queue.add(nowMs())).result();
  for (let job = 0; job < WARM_UP_JOBS; job += 1) await runJob();
  const waits: Promise<number>[] = [];
  const timer = setInterval(() => waits.push(runJob()), JOB_INTERVAL_MS);
  try {
    await load().finally(() => clearInterval(timer));
    return await Promise.all(waits);
  } finally {
    await worker.stop();
    await client.close();
  }
}

async function measure(
  harness: Harness,
  build: Build,
  input: string,
  messages: number,
): Promise<number[]> {
  const servers = new Servers(harness, 1);
  const [{ pid }, [address]] = [await servers.started(1), servers.addresses];
  const create = (...words: string[]) =>
    harness.runOk(["topic", "create", ...words, "--bootstrap", address]);
  const kcat = (...words: string[]) => outputOf(["kcat", "-q", "-b", address, ...words]);
  const readBytes = () => Number(/rchar: (\d+)/.exec(Deno.readTextFileSync(`/proc/${pid}/io`))![1]);

  await create("log");
  await kcat("-P", "-t", "log", "-c", `${REPLAYED_MESSAGES}`, "-l", input);
  const storedBytes = [...walkSync(servers.cluster.data, { exts: [".segment"] })]
    .reduce((sum, { path }) => sum + Deno.statSync(path).size, 0);
  const beforeBytes = readBytes();
  await kcat("-C", "-t", "log", "-e", "-f", "");
  const replayRatio = (readBytes() - beforeBytes) / storedBytes;

  await create("users", "--compact");
  let rate = 0;
  const waits = await waitsDuring(build, address, async () => {
    const startMs = nowMs();
    await kcat("-P", "-t", "users", "-K:", "-l", input);
    rate = 1_000 * messages / (nowMs() - startMs);
  });
  return [Math.max(...waits), median(waits), rate, replayRatio];
}

if (import.meta.main) {
  const flags = parseArgs(Deno.args, { default: { rounds: 3, messages: 3_000_000 } });
  const [rounds, messages] = [Number(flags.rounds), Number(flags.messages)];
  if (!(rounds >= 1 && messages >= 1)) refuse("--rounds and --messages must be 1 or more");
  if (findProgram("kcat", ["kcat"], ["-V"]) === null) refuse("it needs kcat");
  const builds = await comparedBuilds(flags._.map(String));
  await withHarness(async (shared) => {
    const input = shared.temporaryPath("input");
    const lines = `seq "$0" | sed 's/$/:{"plan":"free","v":1,"name":"some customer"}/' > "$1"`;
    await outputOf(["sh", "-c", lines, `${messages}`, input]);
    const figures = await measureInterleaved(
      rounds,
      builds,
      (build) => withHarness((harness) => measure(harness, build, input, messages), build.program),
    );
    const titles = builds.flatMap(({ title }, at) => at === 0 ? [title] : [title, "ratio"]);
    const rowOf = (
      title: string,
      at: number,
    ) => [title, ...comparedCells(figures.map((all) => all.map((round) => round[at])))];
    await report(null, ["", ...titles], TITLES.map(rowOf));
  });
}
