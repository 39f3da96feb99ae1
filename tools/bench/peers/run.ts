/**
 * This benchmark (`deno task bench peers`) compares trilog with a minimal replicator, Kafka, NATS
 * JetStream, RabbitMQ and etcd. Each system runs as three nodes on this machine, and the systems
 * are measured alternately. Systems that are not installed are reported and skipped. The measured
 * rows are written to tools/bench/README.md and its chart after each load, except for those of floor, java
 * and partitions. A failure costs only its own figures. It is listed at the end, and makes the exit
 * status 1.
 *
 *     --only PART,...    any of idle, floor, steady, transactions, librdkafka, java, partitions,
 *                        own, store, failover (default: all); consecutive parts share one Kafka
 *                        cluster
 *     --rounds N         the number of measurements, of which the median is used (default 5)
 *     --kills N          the number of trilog leaders to kill (default 100)
 *     --previous BINARY  also measures another build of trilog, and a control
 *     --alone            leaves out the other systems; implies --print
 *     --print            prints the results without writing any file
 *     --scale X          multiplies the everyday loads and Kafka's bulk loads by X, to try the
 *                        benchmark itself; implies --print
 */

import { parseArgs } from "@std/cli/parse-args";
import { existsSync } from "@std/fs";
import { resolve } from "@std/path";
import { binary, withHarness } from "../../harness/harness.ts";
import { CONTROL } from "../checkouts.ts";
import { refuse } from "../figures.ts";
import type { Result } from "./comparison.ts";
import { etcd } from "./etcd.ts";
import { withRepeatedFailovers } from "./failovers.ts";
import { floor } from "./floor.ts";
import { kafka } from "./kafka.ts";
import { KafkaClients } from "./kafka_clients.ts";
import { nats } from "./nats.ts";
import { DEFAULT_ROUNDS, PREVIOUS } from "./part.ts";
import type { Peer } from "./peer.ts";
import { rabbitmq } from "./rabbitmq.ts";
import { printedTablesOf, saveResults } from "./report.ts";
import { measureLoad } from "./rounds.ts";
import { PARTS } from "./rows.ts";
import { Failures, Systems } from "./systems.ts";
import { trilog } from "./trilog.ts";
import { trilogKv } from "./trilog_store.ts";

function readOptions() {
  const all = PARTS.map(({ name }) => name);
  const flags = parseArgs(Deno.args, {
    string: ["only", "rounds", "kills", "previous", "scale"],
    boolean: ["print", "alone"],
    default: { only: all.join(","), rounds: String(DEFAULT_ROUNDS), kills: "100", scale: "1" },
    unknown: (word: string) => refuse(`there is no option ${word}`),
  });
  const only = String(flags.only).split(",");
  const [rounds, kills, scale] = [flags.rounds, flags.kills, flags.scale].map(Number);
  const previous = typeof flags.previous === "string" ? resolve(flags.previous) : null;
  if (only.some((name) => !all.includes(name))) refuse(`--only takes ${all.join(", ")}`);
  if (!(rounds >= 1 && kills >= 1)) refuse("--rounds and --kills take a number from 1");
  if (!(scale > 0)) refuse("--scale takes a number above 0");
  if (previous !== null && !existsSync(previous, { isFile: true })) {
    refuse(`there is no file ${previous}`);
  }
  const parts = PARTS.filter(({ name, canRun }) => only.includes(name) && (canRun?.() ?? true));
  const isAlone = flags.alone === true;
  const saves = !flags.print && !isAlone && scale === 1;
  return { parts, rounds, kills, scale, previous, isAlone, saves };
}

if (import.meta.main) {
  const { parts, rounds, kills, scale, previous, isAlone, saves } = readOptions();
  const current = await binary();
  const withGoClients = [nats, rabbitmq, etcd].map(withRepeatedFailovers);
  const others = isAlone ? [] : [trilogKv(current), floor, kafka, ...withGoClients];
  const peers: Peer[] = [trilog(current), ...others];
  if (previous !== null) {
    peers.push({ ...trilog(previous), name: PREVIOUS, isOurs: true });
    peers.push({ ...trilog(current), name: CONTROL, isOurs: true });
  }
  const failures = new Failures();
  // A client of a system that has failed may reject after its round has ended.
  globalThis.addEventListener("unhandledrejection", (event) => {
    event.preventDefault();
    failures.add("finish a background task", event.reason);
  });
  const systems = new Systems(peers, current, failures);
  const results: Result[] = [];
  for (const [at, part] of parts.entries()) {
    await failures.attempt(`finish the part ${part.name}`, () =>
      withHarness(async (harness) => {
        const context = { harness, clients: KafkaClients.of(harness), kills, scale };
        for (const load of part.loads) {
          const found = await measureLoad(load, await systems.of(part), rounds, context, failures);
          results.push(...found);
          if (!saves || found.length === 0) continue;
          await failures.attempt("save the results", () => saveResults(results, peers));
        }
      }));
    await systems.stopBefore(parts[at + 1]);
  }
  for (const table of printedTablesOf(results, peers)) console.log(`${table}\n`);
  for (const message of failures.messages) console.error(message);
  Deno.exit(failures.messages.length === 0 ? 0 : 1);
}
