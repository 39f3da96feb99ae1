/**
 * This benchmark (`deno task bench silence`) silences each of three servers in turn, and prints the
 * longest wait of each kind of client, from the moment of the fault. The probes are light, so all
 * clusters run at the same time. It needs root, nft and HAProxy, and takes about five minutes.
 * It writes this build's table into the manual after both faults, and that of the peers if both have
 * run, provided that each server was unresponsive for at least 15 seconds.
 *
 *     --only PART,...      of waits, peers (needs Go, nats-server and etcd), idle, and kafka, which
 *                          tests the manual's settings and runs only if it is named
 *     --beside FOLDER      also measures another compiled checkout, and a control
 *     --faults FAULT,...   of drop and suspend
 *     --silent SECONDS     how long each server is silent (default 28)
 *     --back SECONDS       how long its return is watched (default 15)
 *     --clients N          the number of idle clients (default 1000)
 *     --idle SECONDS       how long they are measured (default 90)
 */

import { parseArgs } from "node:util";
import { type Harness, sleep, withHarness } from "../../harness/harness.ts";
import { findProgram } from "../../harness/programs.ts";
import { comparedBuilds } from "../checkouts.ts";
import { refuse, report } from "../figures.ts";
import { compareIdleCosts } from "./idle.ts";
import { kafkaProbes } from "./kafka.ts";
import { createSecrets, type Fault, FAULTS, Machines } from "./machines.ts";
import { installedPeers, libraryProbes, type System, trilog } from "./systems.ts";
import { failuresOf, rowsOf } from "./table.ts";
import { runTrial, type Schedule } from "./trial.ts";

/** This keeps the elections and the ticks of different clusters apart. */
const STAGGER_MS = 1_125;
/** A shorter silence would end the slowest waits before the clients do. */
const MIN_SILENT_SECONDS = 15;

async function compareWaits(
  harness: Harness,
  systems: readonly System[],
  faults: readonly Fault[],
  schedule: Schedule,
  hasLibraryProbes: boolean,
): Promise<void> {
  const secrets = await createSecrets(harness);
  const starts = faults.flatMap((fault) =>
    systems.map(async ({ title, start }) => {
      const machines = new Machines(harness, secrets);
      return { title, fault, machines, programs: await start(machines) };
    })
  );
  // A start that outlasted the failure of another would leave its processes behind.
  await Promise.allSettled(starts);
  const clusters = await Promise.all(starts);
  console.error("All clients are ready.");
  const trials = await Promise.all(clusters.map(async (one, at) => {
    await sleep(at * STAGGER_MS);
    return { ...one, ...await runTrial(one.machines, one.programs, one.fault, schedule) };
  }));
  console.log("trilog's cells are for TypeScript / Python, and those of its peers for Go.\n");
  for (const [fault, own] of Map.groupBy(trials, ({ fault }) => fault)) {
    await report(null, [FAULTS[fault], ...own.map(({ title }) => title)], rowsOf(own));
    for (const trial of own) {
      for (const line of failuresOf(trial)) console.log(`Failed in ${trial.title}: ${line}`);
    }
    console.log();
  }
  if (schedule.silentSeconds < MIN_SILENT_SECONDS) return;
  const heading = `unresponsive for ${schedule.silentSeconds} s`;
  const ours = trials.filter(({ title }) => title === systems[0].title);
  if (hasLibraryProbes && ours.length === Object.keys(FAULTS).length) {
    await report("silence", [heading, ...ours.map(({ fault }) => FAULTS[fault])], rowsOf(ours));
  }
  const peers = trials.filter(({ title, fault }) =>
    fault === "drop" && /^(NATS|etcd) /.test(title)
  );
  if (peers.length === 2) {
    await report("silence peers", [heading, ...peers.map(({ title }) => title)], rowsOf(peers));
  }
}

function choicesOf<Name extends string>(text: string, all: Name[]): Name[] {
  return text.split(",").map((word) =>
    all.find((name) => name === word) ?? refuse(`${word} is not one of ${all.join(", ")}`)
  );
}

if (import.meta.main) {
  const { values: flags } = parseArgs({
    options: {
      only: { type: "string", default: "waits,peers,idle" },
      beside: { type: "string" },
      faults: { type: "string", default: "drop,suspend" },
      silent: { type: "string", default: "28" },
      back: { type: "string", default: "15" },
      clients: { type: "string", default: "1000" },
      idle: { type: "string", default: "90" },
    },
  });
  const [silentSeconds, backSeconds, clients, idleSeconds] =
    (["silent", "back", "clients", "idle"] as const).map((name) =>
      /^[1-9]\d*$/.test(flags[name]) ? Number(flags[name]) : refuse(`--${name} must be 1 or more`)
    );
  const parts = choicesOf(flags.only, ["waits", "peers", "idle", "kafka"]);
  const faults = choicesOf<Fault>(flags.faults, ["drop", "suspend"]);
  if (findProgram("nft (as root)", ["unshare"], ["-n", "nft", "list ruleset"]) === null) {
    refuse("it needs Linux, root and nft");
  }
  if (findProgram("haproxy", ["haproxy"], ["-v"]) === null) refuse("it needs HAProxy");
  const builds = await comparedBuilds(flags.beside === undefined ? [] : [flags.beside]);
  const systems: System[] = [];
  for (const build of builds) {
    const probes = parts.includes("waits") ? await libraryProbes(build) : [];
    if (parts.includes("kafka") && build === builds[0]) probes.push(...await kafkaProbes());
    if (probes.length > 0) systems.push(trilog(build, probes));
  }
  if (parts.includes("peers")) systems.push(...await installedPeers());
  if (systems.length > 0) {
    const schedule = { silentSeconds, backSeconds };
    await withHarness((harness) =>
      compareWaits(harness, systems, faults, schedule, parts.includes("waits"))
    );
  }
  if (parts.includes("idle")) {
    await withHarness((harness) => compareIdleCosts(harness, builds, clients, idleSeconds));
  }
}
