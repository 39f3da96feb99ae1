/**
 * This benchmark (`deno task bench sqs`) measures the SQS API of three `trilog server` processes
 * beside one ElasticMQ, and the cost of idle long polls. It runs in a network namespace that has
 * only loopback. trilog syncs each send, receive and delete on two servers, while ElasticMQ stores
 * nothing.
 *
 *     --rounds N     the number of measurements, of which the median is used (default 3)
 *     --seconds N    the length of a measurement (default 6)
 *     --queues N     the number of idle queues (default 200)
 *     --polls N      the number of idle long polls (default 2000)
 *     --only PART    either throughput or polls
 */

import { parseArgs } from "@std/cli/parse-args";
import { binary, type Harness, sleep, withHarness } from "../harness/harness.ts";
import { Servers } from "../harness/servers.ts";
import { findProgram } from "../harness/programs.ts";
import { formatInteger, measureInterleaved, median, report } from "./figures.ts";
import {
  ELASTICMQ_VERSION,
  hasElasticMq,
  installElasticMq,
  startElasticMq,
} from "./peers/elasticmq.ts";
import {
  createQueue,
  measureIdlePolls,
  measureThroughput,
  percentsOfCore,
  type SqsServers,
  type Throughput,
} from "./sqs_load.ts";

/** The flags of `unshare`. All processes end with the namespace. */
const ISOLATED = ["-rn", "--pid", "--fork", "--kill-child", "--mount-proc"]
  .concat("sh", "-c", 'ip link set lo up && "$@"; exit $?', "sh");
/** The warm-up times, in measurements. Java's compiler needs longer than V8. */
const WARM_UPS = { trilog: 3, elasticMq: 5 };
const CREATIONS_AT_ONCE = 20;
const REST_MS = 4_000;

const flags = parseArgs(Deno.args, { string: ["rounds", "seconds", "queues", "polls", "only"] });
const { rounds = 3, seconds = 6, queues = 200, polls = 2_000, only } = flags;

async function startTrilog(harness: Harness): Promise<SqsServers> {
  const servers = new Servers(harness);
  const { addresses } = servers;
  const pids = [1, 2, 3].map((number) => servers.start(number, "--join", addresses.join(",")).pid);
  await servers.waitForSize(3, 3);
  return { addresses, pids };
}

async function throughputRows(harness: Harness, trilog: SqsServers): Promise<string[][]> {
  const forMs = 1_000 * Number(seconds);
  const warmed = async (servers: SqsServers, warmUps: number) => {
    const url = await createQueue(servers, "jobs");
    await measureThroughput(servers, url, warmUps * forMs);
    return () => measureThroughput(servers, url, forMs);
  };
  const peer = hasElasticMq() ? await startElasticMq(harness) : null;
  const peers = peer === null ? [] : [await warmed(peer.servers, WARM_UPS.elasticMq)];
  const loads = [await warmed(trilog, WARM_UPS.trilog), ...peers];
  const results = await measureInterleaved(Number(rounds), loads, (load) => load());
  await peer?.stop();
  const row = (title: string, field: keyof Throughput) => {
    const [own, other = "not installed"] = results.map((all) =>
      formatInteger(median(all.map((one) => one[field])))
    );
    return [title, own, other];
  };
  return [
    row("messages sent, received and deleted a second", "perSecond"),
    row("CPU time of all servers, us a message", "serverMicros"),
    row("CPU time of the client, us a message", "clientMicros"),
  ];
}

async function pollRows(trilog: SqsServers): Promise<string[][]> {
  const urls: string[] = [];
  let created = 0;
  await Promise.all(Array.from({ length: CREATIONS_AT_ONCE }, async () => {
    while (created < Number(queues)) urls.push(await createQueue(trilog, `idle-${created++}`));
  }));
  await sleep(REST_MS);
  const atRest = await percentsOfCore(trilog, REST_MS);
  const { percents, unavailable, burstMs } = await measureIdlePolls(trilog, urls, Number(polls));
  const text = (percents: number[]) => percents.map((percent) => percent.toFixed(1)).join(" / ");
  return [
    [`${formatInteger(Number(queues))} idle queues: % of a core, each server`, text(atRest), "-"],
    [`with ${formatInteger(Number(polls))} long polls through the first`, text(percents), "-"],
    ["polls that ended with a 503", String(unavailable), "-"],
    ["a message to every queue at once, ms until all are received", formatInteger(burstMs), "-"],
  ];
}

async function measure(harness: Harness): Promise<void> {
  const trilog = await startTrilog(harness);
  const rows = only === "polls" ? [] : await throughputRows(harness, trilog);
  for (const row of rows) console.error(row.join(" | "));
  if (only !== "throughput") rows.push(...await pollRows(trilog));
  const titles = ["", "trilog, three servers", `ElasticMQ ${ELASTICMQ_VERSION}, in memory`];
  await report(null, titles, rows);
}

/** Installs what needs the network, runs this script again without one, and returns its status. */
async function runIsolated(): Promise<number> {
  const unshare = findProgram("unshare -rn, with ip", ["unshare"], [...ISOLATED, "true"]);
  if (unshare === null) {
    console.error("Cannot run the benchmark: it needs a network namespace. Run it on Linux.");
    return 1;
  }
  if (only !== "polls") await installElasticMq();
  const script = [Deno.execPath(), "run", "-A", "--no-check", import.meta.filename!, ...Deno.args];
  const env = { TRILOG_BINARY: await binary(), NO_PROXY: "*" };
  const child = new Deno.Command(unshare, { args: [...ISOLATED, ...script], env }).spawn();
  return (await child.status).code;
}

if (Deno.networkInterfaces().some(({ name }) => name !== "lo")) Deno.exit(await runIsolated());
await withHarness(measure);
