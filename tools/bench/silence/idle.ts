/** This module measures what idle clients cost their servers. All builds run at the same time. */

import { type Harness, sleep } from "../../harness/harness.ts";
import type { Build } from "../checkouts.ts";
import { formatInteger, report } from "../figures.ts";
import { memoryMiB, percentOfCore } from "../processor_time.ts";
import { createSecrets, Machines } from "./machines.ts";
import { startTrilog, withLibraryOf } from "./systems.ts";

/** By then, every client has repeated its polls, and the servers have collected their logins' garbage. */
const SETTLE_MS = 60_000;

export async function compareIdleCosts(
  harness: Harness,
  builds: readonly Build[],
  clients: number,
  seconds: number,
): Promise<void> {
  const secrets = await createSecrets(harness);
  const clusters = await Promise.all(builds.map(async (build) => {
    const machines = new Machines(harness, secrets);
    await startTrilog(machines, build);
    const { pid } = await machines.startClients(...withLibraryOf(build, "idle.ts"), `${clients}`);
    return { servers: machines.servers.map((server) => server.pid), application: [pid] };
  }));
  await sleep(SETTLE_MS);
  const shares = (side: "servers" | "application") =>
    Promise.all(clusters.map((cluster) => percentOfCore(cluster[side], seconds * 1_000)));
  const [servers, application] = await Promise.all([shares("servers"), shares("application")]);
  const rowOf = (title: string, digits: number, [ours, ...others]: number[]) => [
    title,
    ours.toFixed(digits),
    ...others.flatMap((theirs) => [theirs.toFixed(digits), (ours / theirs).toFixed(2)]),
  ];
  const titles = builds.flatMap(({ title }, at) => at === 0 ? [title] : [title, "ratio"]);
  await report(null, [`${formatInteger(clients)} clients, each an idle worker`, ...titles], [
    rowOf("three servers, % of a core", 1, servers),
    rowOf("three servers, MiB", 0, clusters.map(({ servers }) => memoryMiB(...servers))),
    rowOf("the clients, % of a core", 1, application),
  ]);
}
