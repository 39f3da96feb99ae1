/**
 * This benchmark (`deno task bench:peers`) compares trilog with Kafka, NATS JetStream, RabbitMQ and
 * etcd. Each system runs as three nodes on this machine, and the systems are measured alternately.
 * Systems that are not installed are reported and skipped. The measured rows are written to
 * docs/figures.md and its chart.
 *
 *     --only PART,...    any of idle, librdkafka, java, own, store, failover (default: all)
 *     --rounds N         the number of measurements, of which the median is used (default 3)
 *     --kills N          the number of trilog leaders to kill (default 100)
 *     --print            prints the results without writing any file
 */

import { parseArgs } from "@std/cli/parse-args";
import { binary, type Harness, withHarness } from "../../e2e/harness.ts";
import { outputOf } from "../../programs.ts";
import { etcd } from "./etcd.ts";
import { kafka } from "./kafka.ts";
import { KafkaClients } from "./kafka_clients.ts";
import { nats } from "./nats.ts";
import type { Nodes, Peer } from "./peer.ts";
import { rabbitmq } from "./rabbitmq.ts";
import { type Result, saveResults, tableOf } from "./report.ts";
import { type Context, formatFigure, type Load, type Part, PARTS } from "./rows.ts";
import { trilog } from "./trilog.ts";
import { trilogKv } from "./trilog_store.ts";

interface System {
  readonly name: string;
  readonly version: string;
  readonly nodes: Nodes;
}

/** Starts trilog, which is the first system, and those peers of the part that are installed. */
async function systemsOf(part: Part, peers: readonly Peer[], harness: Harness): Promise<System[]> {
  const systems: System[] = [];
  for (const peer of peers.filter(({ name }, at) => at === 0 || part.peers.includes(name))) {
    const [{ name }, version] = [peer, peer.version()];
    if (version !== null) systems.push({ name, version, nodes: await peer.start(harness) });
  }
  return systems;
}

async function measure(load: Load, systems: readonly System[], rounds: number, context: Context) {
  const { warmUps = 1 } = load;
  const results: Result[] = [];
  for (let round = 1 - (warmUps ?? 0); round <= (warmUps === null ? 1 : rounds); round += 1) {
    for (const { name: system, version, nodes } of systems) {
      // Flush the page cache, so that one system's pending writes do not slow down the next system.
      await outputOf(["sync"]);
      const figures = await load.run(nodes, context);
      for (const { title: row, field, unit } of load.rows) {
        const value = figures?.[field];
        if (value === undefined) continue;
        console.error(
          `${round < 1 ? "warm-up" : round} ${system}: ${row}: ${formatFigure(value, unit)}`,
        );
        if (round >= 1) {
          results.push({ row, round, system, version, value: Number(value.toPrecision(4)) });
        }
      }
    }
  }
  return results;
}

function refuse(state: string): never {
  console.error(`Cannot measure: ${state}`);
  Deno.exit(2);
}

if (import.meta.main) {
  const all = PARTS.map(({ name }) => name);
  const flags = parseArgs(Deno.args, {
    string: ["only", "rounds", "kills"],
    boolean: ["print"],
    default: { only: all.join(","), rounds: "3", kills: "100" },
  });
  const only = String(flags.only).split(",");
  const [rounds, kills] = [Number(flags.rounds), Number(flags.kills)];
  if (only.some((name) => !all.includes(name))) refuse(`--only takes ${all.join(", ")}`);
  if (!(rounds >= 1 && kills >= 1)) refuse("--rounds and --kills take a number from 1");
  const peers = [trilog(await binary()), trilogKv(await binary()), kafka, nats, rabbitmq, etcd];
  const results: Result[] = [];
  for (
    const part of PARTS.filter(({ name, canRun }) => only.includes(name) && (canRun?.() ?? true))
  ) {
    await withHarness(async (harness) => {
      const systems = await systemsOf(part, peers, harness);
      const context = { clients: KafkaClients.of(harness), kills };
      for (const load of part.loads) {
        results.push(...await measure(load, systems, rounds, context));
        if (!flags.print) await saveResults(results, peers);
      }
    });
  }
  console.log(tableOf(results, peers));
}
