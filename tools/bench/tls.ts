/**
 * This benchmark (`deno task bench tls`) runs the same loads alternately on three servers with TLS
 * and on three without. It writes a table in tools/bench/README.md and takes two minutes.
 */

import { join } from "@std/path";
import { eventually, type Harness, withHarness } from "../harness/harness.ts";
import { Servers } from "../harness/servers.ts";
import { formatInteger, measureInterleaved, median, report, runBench } from "./figures.ts";

const ROUNDS = 5;
const RATE = "messagesPerSecond";
const LOADS = [
  ["produce, 100 B: messages/s", "produce --messages 500000", RATE],
  ["produce, 1 KiB: messages/s", "produce --size 1KiB --messages 100000", RATE],
  ["one at a time: median ms", "latency --messages 2000", "p50Ms"],
] as const;

/** Starts three servers, and returns the flags with which a client reaches them. */
async function startCluster(
  harness: Harness,
  commonFlags: readonly string[],
  serverFlags: readonly string[],
): Promise<string[]> {
  const servers = new Servers(harness);
  const bootstrap = servers.addresses.join(",");
  for (const number of [1, 2, 3]) {
    servers.start(number, "--join", bootstrap, ...commonFlags, ...serverFlags);
  }
  const flags = ["--bootstrap", bootstrap, ...commonFlags];
  await eventually("three brokers", async () => {
    const status = await harness.runOk(["cluster", "status", "--wait", "--json", ...flags]);
    return JSON.parse(status).brokers.length === 3;
  });
  return flags;
}

if (import.meta.main) {
  await withHarness(async (harness) => {
    const folder = join(harness.temporaryDirectory(), "tls");
    await harness.runOk(["tls", "init", folder, "127.0.0.1"]);
    const own = join(folder, "127.0.0.1");
    const certificate = ["--tls-cert", `${own}.pem`, "--tls-key", `${own}.key`];
    const clusters = [
      await startCluster(harness, [], []),
      await startCluster(harness, ["--tls-ca", join(folder, "ca.pem")], certificate),
    ];
    const rows: string[][] = [];
    for (const [title, words, field] of LOADS) {
      const run = (flags: string[]) => runBench(harness, [...words.split(" "), ...flags]);
      // The first round is a warm-up and is discarded.
      const [plain, encrypted] = (await measureInterleaved(1 + ROUNDS, clusters, run))
        .map(([, ...rounds]) => median(rounds.map((round) => round[field])));
      const format = field === RATE ? formatInteger : (ms: number) => ms.toFixed(2);
      rows.push([title, format(plain), format(encrypted), (encrypted / plain).toFixed(2)]);
    }
    await report("tls", ["", "without TLS", "with TLS", "ratio"], rows);
  });
}
