/**
 * This module defines the measurements, grouped into parts that can be run separately, and the
 * formatting of their results.
 */

import { formatInteger, median } from "../figures.ts";
import { memoryMiB, percentOfCore } from "../processor_time.ts";
import { EVERYDAY_PARTS } from "./everyday.ts";
import { hasGo } from "./go_client.ts";
import { hasJava, hasKcat } from "./kafka_clients.ts";
import { type Load, type Part, PREVIOUS, type Row, type Unit } from "./part.ts";
import { quietPartitions } from "./partitions.ts";
import type { Nodes } from "./peer.ts";

const ALL_PEERS = ["Kafka", "NATS JetStream", "RabbitMQ", "etcd"];
const PARTITION_COUNTS = [1, 8, 64, 500];
const IDLE_MS = 3_000;
/**
 * The number of warm-up runs that the JIT compiler of Kafka's JVMs needs. The Java producer needs
 * more because its loads are smaller.
 */
const FIRST_WARM_UPS = { librdkafka: 4, producer: 8 };
const TARGETS = {
  librdkafka: { Kafka: 1, [PREVIOUS]: 0.95 },
  producer: { Kafka: 0.9, [PREVIOUS]: 0.95 },
};
const JAVA_MESSAGES = [300_000, 40_000];

function shape(size: number, count: number): string {
  return `${size === 1_024 ? "1 KiB" : `${size} B`}, ${count} partition${count === 1 ? "" : "s"}`;
}

function rate(title: string, isInChart = false, field = "perSecond"): Row {
  return { title, field, unit: "/s", isInChart };
}

/** `messages` holds the message counts for the sizes 100 B and 1 KiB. */
function kafkaLoads(
  client: "librdkafka" | "producer",
  title: string,
  messages: number[],
  partitionCounts = PARTITION_COUNTS,
): Load[] {
  return partitionCounts.flatMap((partitions) =>
    [100, 1_024].map((size, at): Load => ({
      rows: [{
        ...rate(`${title}, ${shape(size, partitions)}`, partitions === 8),
        targets: TARGETS[client],
      }],
      warmUps: at > 0 ? 0 : partitions === partitionCounts[0] ? FIRST_WARM_UPS[client] : 1,
      run({ kafka }, { clients, scale }) {
        const thousands = Math.ceil(messages[at] * scale / 1_000);
        return kafka && clients[client](kafka, { partitions, size, messages: thousands * 1_000 });
      },
    }))
  );
}

function consuming(): Load {
  const load = { partitions: 4, size: 100, messages: 2_000_000 };
  const filled = new WeakSet<Nodes>();
  return {
    rows: [rate(`Kafka's consumer, ${shape(load.size, load.partitions)}`)],
    warmUps: 2,
    async run(nodes, { clients }) {
      if (nodes.kafka === undefined) return null;
      if (!filled.has(nodes)) await clients.producer(nodes.kafka, load);
      filled.add(nodes);
      return await clients.consumer(nodes.kafka, load);
    },
  };
}

function publishing(queues: number, size: number): Load {
  const title = `own client, ${shape(size, queues)}`;
  const costTitle = `${title}: servers' time a message`;
  const cost: Row = { title: costTitle, field: "serverMicros", unit: " us" };
  return {
    rows: [rate(title, queues === 1 && size === 100), ...queues >= 64 ? [cost] : []],
    warmUps: size === 100 ? 1 : 0,
    run: (nodes) => nodes.publish?.({ queues, size, inFlight: 1_000 }),
  };
}

/** The other systems of the part have separate queues, among which no producer chooses. */
const withoutKeys: Load = {
  rows: [rate(`own client, ${shape(100, 500)}, without keys`)],
  run: ({ kafka, publish }) =>
    kafka &&
    publish?.({ queues: 500, size: 100, inFlight: 1_000, messages: 150_000, isKeyless: true }),
};

const oneAtATime: Load = {
  rows: [
    { title: "own client, one at a time: median", field: "p50Ms", unit: " ms", isInChart: true },
    { title: "own client, one at a time: p99", field: "p99Ms", unit: " ms" },
  ],
  run: (nodes) => nodes.publish?.({ queues: 1, size: 100, inFlight: 1 }),
};

const storeLoads: readonly Load[] = [{
  rows: [
    rate("store: set, 100 B, 256 in flight", true, "setPerSecond"),
    rate("store: linearizable get, 256 in flight", false, "getPerSecond"),
  ],
  run: (nodes) => nodes.store?.(256),
}, {
  rows: [{ title: "store: set, one at a time: median", field: "setP50Ms", unit: " ms" }],
  warmUps: 0,
  run: (nodes) => nodes.store?.(1),
}, {
  rows: [rate("bank: transfers, 1,000 in flight", false, "transferPerSecond")],
  // The initial deposits serve as the warm-up.
  warmUps: 0,
  run: (nodes) => nodes.bank?.(1_000),
}];

const idle: Load = {
  rows: [
    { title: "three idle servers: of a core", field: "percent", unit: " %" },
    { title: "three idle servers: memory", field: "memory", unit: " MiB" },
  ],
  async run(nodes) {
    const percent = await percentOfCore(nodes.pids(), IDLE_MS);
    return { percent, memory: memoryMiB(...nodes.pids()) };
  },
};

const failover: Load = {
  rows: [
    { title: "leader killed (-9): gap, median", field: "median", unit: " ms", isInChart: true },
    { title: "leader killed (-9): gap, worst", field: "worst", unit: " ms" },
    { title: "leader killed (-9): times", field: "kills", unit: "" },
  ],
  warmUps: null,
  async run(nodes, { kills }) {
    const gaps = await nodes.failover?.(kills) ?? [];
    if (gaps.length === 0) return null;
    const worst = gaps.length > 1 ? { worst: Math.max(...gaps) } : {};
    return { median: median(gaps), kills: gaps.length, ...worst };
  },
};

/**
 * The parts in the order in which they run. The idle part needs new servers, and failovers come
 * last.
 */
export const PARTS: readonly Part[] = [
  { name: "idle", peers: ALL_PEERS, loads: [idle] },
  ...EVERYDAY_PARTS,
  {
    name: "librdkafka",
    peers: ["Kafka"],
    tables: ["peers", "targets"],
    canRun: hasKcat,
    loads: kafkaLoads("librdkafka", "librdkafka", [1_000_000, 100_000]),
  },
  {
    name: "java",
    peers: ["Kafka"],
    tables: ["targets"],
    canRun: hasJava,
    loads: [...kafkaLoads("producer", "Kafka's producer", JAVA_MESSAGES), consuming()],
  },
  {
    name: "partitions",
    peers: ["Kafka"],
    tables: ["targets"],
    canRun: () => hasGo() && hasJava(),
    loads: [quietPartitions(), ...kafkaLoads("producer", "Kafka's producer", JAVA_MESSAGES, [500])],
  },
  {
    name: "own",
    peers: ["NATS JetStream", "RabbitMQ"],
    loads: [
      oneAtATime,
      publishing(1, 100),
      publishing(1, 1_024),
      ...PARTITION_COUNTS.slice(1).map((queues) => publishing(queues, 100)),
      withoutKeys,
    ],
  },
  { name: "store", peers: ["trilog kv", "etcd"], loads: storeLoads },
  { name: "failover", peers: ALL_PEERS, loads: [failover] },
];

/** Formats a result with its unit. */
export function formatFigure(value: number, unit: Unit): string {
  const digits = value < 10 && unit !== "" ? value.toFixed(unit === " ms" ? 2 : 1) : null;
  return `${digits ?? formatInteger(value)}${unit}`;
}
