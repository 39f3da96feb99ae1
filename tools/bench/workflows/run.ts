/**
 * This benchmark (`deno task bench workflows`) compares a workflow that has its default
 * settings with a queue without a history, with BullMQ, and with a control.
 * tools/bench/README.md describes the method. It needs Linux, root, a C compiler, Node.js, redis-server, and
 * bullmq and ioredis in NODE_PATH. It writes its table into the manual if no part or system is missing,
 * nothing is scaled, and there are at least two rounds of five seconds.
 *
 *     --only PART,...   any of one-server, three-servers and idle (default: all)
 *     --rounds N        how often each system is started afresh (default 4)
 *     --seconds N       the duration of each steady load, and of each idle period (default 10)
 *     --scale X         multiply all durations and numbers of jobs by X, to try the benchmark itself
 */

import { parseArgs } from "@std/cli/parse-args";
import { nowMs, sleep, withHarness } from "../../harness/harness.ts";
import { findProgram } from "../../harness/programs.ts";
import { bundleLibrary, thisBuild } from "../checkouts.ts";
import { measureInterleaved, refuse, report } from "../figures.ts";
import { bullmq } from "../production/bullmq.ts";
import { compileWire } from "../production/network.ts";
import { createSecrets, type System } from "../production/system.ts";
import { type Plan, startTrial, type Trial } from "../production/trial.ts";
import { type Setup, trilog } from "../production/trilog.ts";
import { hostOf, SITES } from "../sites/sites.ts";
import { type Figures, idleCost, onOneServer, onThreeServers } from "./loads.ts";
import { type FigureName, formatFigure, type Role, type Rounds, tableOf } from "./table.ts";

const PARTS = ["one-server", "three-servers", "idle"];
const WARMING_JOBS = 3_000;
const IDLE_WARMING_JOBS = 500;
/** Servers collect their garbage and slow their heartbeats some seconds after a load. */
const SETTLE_MS = 15_000;

type Subject = readonly [role: Role, system: System];

const flags = parseArgs(Deno.args, {
  string: ["only", "rounds", "seconds", "scale"],
  default: { only: PARTS.join(), rounds: "4", seconds: "10", scale: "1" },
  unknown: (word: string) => refuse(`there is no option ${word}`),
});
const parts = String(flags.only).split(",");
const [rounds, scale] = [Number(flags.rounds), Number(flags.scale)];
const seconds = Number(flags.seconds) * scale;
if (parts.some((part) => !PARTS.includes(part))) refuse(`--only takes ${PARTS.join(", ")}`);
if (!Number.isInteger(rounds) || rounds < 1) refuse("--rounds takes a whole number from 1");
if (!(scale > 0 && seconds > 0)) refuse("--seconds and --scale take a number above 0");
if (Deno.build.os !== "linux" || Deno.uid() !== 0) refuse("this benchmark needs Linux and root");
for (const program of ["cc", "node"]) findProgram(program) ?? refuse(`install ${program}`);
const current = await thisBuild();
const results: Partial<Record<Role, Rounds>> = {};

function record(role: Role, figures: Figures): void {
  const entries = Object.entries(figures) as [FigureName, number][];
  for (const [name, value] of entries) ((results[role] ??= {})[name] ??= []).push(value);
  const text = entries.map(([name, value]) => `${name} ${formatFigure(value)}`).join(", ");
  console.error(`${Math.round(nowMs() / 1_000)} s: ${role}: ${text}`);
}

async function alternate(subjects: readonly Subject[], plan: Plan, load: typeof onOneServer) {
  let trials = 0;
  await measureInterleaved(rounds, subjects, ([role, system]) =>
    withHarness(async (harness) => {
      const seed = 1 + Math.floor(trials++ / subjects.length);
      const trial = await startTrial(harness, system, plan);
      record(role, await load(trial, { role, seconds, seed, scale }));
    }));
}

/** Idle systems hardly disturb each other, so they are all measured at the same time. */
function measureIdle(groups: readonly [FigureName, readonly Subject[]][], plan: Plan) {
  return withHarness(async (harness) => {
    const trials: [Role, FigureName, Trial][] = [];
    for (const [figure, subjects] of groups) {
      for (const [role, system] of subjects) {
        if (role !== "plain") trials.push([role, figure, await startTrial(harness, system, plan)]);
      }
    }
    await sleep(SETTLE_MS * scale);
    for (let round = 0; round < rounds; round += 1) {
      await Promise.all(trials.map(async ([role, figure, trial]) => {
        record(role, { [figure]: await idleCost(trial, seconds) });
      }));
    }
  });
}

await withHarness(async (harness) => {
  const library = await bundleLibrary(harness, current);
  const subjectsOn = (isAlone: boolean) => {
    const setup: Setup = { isAlone, usesToken: true };
    const subjects: [Role, System | null][] = [
      ["current", trilog(current, library, setup)],
      ["plain", isAlone ? trilog(current, library, { ...setup, omitsHistory: true }) : null],
      ["bullmq", bullmq(isAlone ? 0 : 1)],
      ["control", trilog(current, library, setup)],
    ];
    return subjects.filter((subject): subject is [Role, System] => subject[1] !== null);
  };
  const [onOne, onThree] = [subjectsOn(true), subjectsOn(false)];
  const plan: Plan = {
    warmingJobs: Math.ceil(WARMING_JOBS * scale),
    secrets: await createSecrets(harness, SITES.map(hostOf)),
    wireProgram: await compileWire(harness),
  };
  if (parts.includes("one-server")) await alternate(onOne, plan, onOneServer);
  if (parts.includes("three-servers")) await alternate(onThree, plan, onThreeServers);
  if (!parts.includes("idle")) return;
  const warmingJobs = Math.ceil(IDLE_WARMING_JOBS * scale);
  await measureIdle([["idleMs", onOne], ["idleMsOnThree", onThree]], { ...plan, warmingJobs });
});

const isComplete = PARTS.every((part) => parts.includes(part)) &&
  "bullmq" in results && scale === 1 && rounds >= 2 && seconds >= 5;
const [[first, ...titles], rows] = tableOf(results);
await report(
  isComplete ? "workflows" : null,
  [`${first}, ${rounds} × ${seconds} s`, ...titles],
  rows,
);
