/**
 * This module defines the parts that measure everyday load, which is a steady rate of small batches
 * with consumers attached, and the targets for it.
 */

import { counted } from "../../../lib/base/text/units.ts";
import { formatInteger } from "../figures.ts";
import { hasGo } from "./go_client.ts";
import { type Load, type Part, type Row } from "./part.ts";
import type { Nodes } from "./peer.ts";
import { type RoundTimes, SteadyClient, type SteadyLoad } from "./steady_client.ts";

/** The size of the messages of the program in steady/. */
const MESSAGE_BYTES = 200;
/** The number of messages that trilog acknowledges one at a time in about three seconds. */
const SINGLE_MESSAGES = 4_000;
const SINGLE_ROUND: RoundTimes = { leadInMs: 0, measuredMs: 2_000 };
const FLOOR_ROUND: RoundTimes = { leadInMs: 1_000, measuredMs: 3_000 };
const STEADY_ROUND: RoundTimes = { leadInMs: 2_000, measuredMs: 4_000 };
const TRANSACTION_ROUND: RoundTimes = { leadInMs: 500, measuredMs: 2_500 };
/** The warm-up before the steady loads, for a system that does not ask for a longer one. */
const WARM_UP_MS = 24_000;

const STEADY_LOADS: readonly SteadyLoad[] = [
  { partitions: 1, producers: 1, rate: 1_000 },
  { partitions: 16, producers: 4, rate: 2_000 },
  { partitions: 16, producers: 4, rate: 10_000 },
  { partitions: 64, producers: 16, rate: 10_000 },
  { partitions: 256, producers: 4, rate: 10_000 },
  { partitions: 16, producers: 4, rate: 50_000 },
];

const DELAY_ROWS = [
  { title: "median", field: "p50Ms", unit: " ms" },
  { title: "p99", field: "p99Ms", unit: " ms" },
  { title: "CPU time", field: "serverMicros", unit: " us" },
] as const;
type Limits = Partial<Record<typeof DELAY_ROWS[number]["field"], number>>;

function delayRows(load: string, system: string, limits: Limits): Row[] {
  return DELAY_ROWS.map((row) => ({
    ...row,
    title: `${load}: ${row.title}`,
    targets: { [system]: limits[row.field] },
  }));
}

function titleOf({ rate, partitions }: SteadyLoad): string {
  return `${formatInteger(rate)}/s, ${counted(partitions, "partition")}`;
}

export function titleWithProducers(load: SteadyLoad): string {
  return `${titleOf(load)}, ${counted(load.producers, "producer")}`;
}

/** Returns the methods of a load that the program in steady/ generates. */
function generated(
  load: SteadyLoad,
  timesOf: (nodes: Nodes) => RoundTimes,
): Required<Pick<Load, "run" | "stop">> {
  const client = new SteadyClient(load);
  return {
    run(nodes, { harness, scale }) {
      const { leadInMs, measuredMs } = timesOf(nodes);
      const times = { leadInMs: leadInMs * scale, measuredMs: measuredMs * scale };
      return client.round(nodes, harness, times);
    },
    stop: () => client.stop(),
  };
}

/** trilog is measured through its own library, and the floor through its own client. */
function oneAtATime(limits: Limits): Load {
  const { run, stop } = generated({ partitions: 1, producers: 1, rate: 0 }, () => SINGLE_ROUND);
  return {
    rows: delayRows("one at a time", "floor", limits),
    warmUps: 4,
    run(nodes, context) {
      const messages = Math.ceil(SINGLE_MESSAGES * context.scale);
      return nodes.publish?.({ queues: 1, size: MESSAGE_BYTES, inFlight: 1, messages }) ??
        run(nodes, context);
    },
    stop,
  };
}

function besideFloor(load: SteadyLoad, warmUps: number, limits: Limits): Load {
  const rows = delayRows(titleOf(load), "floor", limits);
  return { rows, warmUps, ...generated(load, () => FLOOR_ROUND) };
}

/** The warm-up is divided among all steady loads, so that it compiles the code of each. */
function warmUp(load: SteadyLoad): Load {
  const timesOf = ({ warmUpMs = WARM_UP_MS }: Nodes) => ({
    leadInMs: 0,
    measuredMs: warmUpMs / STEADY_LOADS.length,
  });
  return { rows: [], warmUps: null, ...generated(load, timesOf) };
}

function besideKafka(load: SteadyLoad): Load {
  const title = titleWithProducers(load);
  const limit = load.rate >= 10_000 ? 0.5 : 1;
  const rows = delayRows(title, "Kafka", { p50Ms: limit, p99Ms: limit });
  return { rows, warmUps: 0, ...generated(load, () => STEADY_ROUND) };
}

function transacting(producers: number, warmUps: number): Load {
  const title = `transactions, ${counted(producers, "producer")}`;
  const load = { partitions: 4, producers, rate: 0, transaction: 10 };
  return {
    rows: [
      { title: `${title}: committed`, field: "perSecond", unit: "/s" },
      ...delayRows(title, "Kafka", {}),
    ],
    warmUps,
    ...generated(load, () => TRANSACTION_ROUND),
  };
}

export const EVERYDAY_PARTS: readonly Part[] = [
  // The floor (floor_replicator.ts) shows what this machine and Deno allow.
  {
    name: "floor",
    peers: ["floor"],
    tables: ["targets"],
    canRun: hasGo,
    loads: [
      oneAtATime({ p50Ms: 1.35, p99Ms: 2, serverMicros: 1.35 }),
      besideFloor(STEADY_LOADS[0], 3, { p99Ms: 1.5, serverMicros: 1.8 }),
      besideFloor(STEADY_LOADS[1], 2, { p50Ms: 2, p99Ms: 4 }),
    ],
  },
  {
    name: "steady",
    peers: ["Kafka"],
    tables: ["everyday", "targets"],
    canRun: hasGo,
    loads: [...STEADY_LOADS.map(warmUp), ...STEADY_LOADS.map(besideKafka)],
  },
  {
    name: "transactions",
    peers: ["Kafka"],
    tables: ["transactions"],
    canRun: hasGo,
    loads: [transacting(1, 2), transacting(8, 3)],
  },
];
