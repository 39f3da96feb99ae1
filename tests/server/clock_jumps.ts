/**
 * This module searches for data that a forward jump of all clocks ages. A seed chooses the servers,
 * the jump, a correction and a disruption. Data of every kind is written before
 * the jump, in its first minute and at the end of its first hour. Each item must last for its
 * lifetime, and must then end. Run further seeds with `deno run -A FILE FIRST COUNT`.
 */

import { assert } from "@std/assert";
import { Prng } from "../../lib/base/prng.ts";
import { Client } from "../../lib/client/client.ts";
import { coordinatorPartitionOf } from "../../lib/client/connection/coordinators.ts";
import { SqsQueue } from "../../lib/client/jobs/sqs_queue.ts";
import { COORDINATOR_TOPIC, createConfiguredTopicMethod } from "../../lib/protocol/mod.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
const LIFETIME_MS = 90 * MINUTE_MS;
/** Due times are rounded up, and the segments of a topic span an eighth of its retention time. */
const LATENESS_MS = 25 * MINUTE_MS;
/** After skipped time, a broker deletes by age only once the managers have confirmed its settings. */
const BEFORE_CHECK_MS = 8_000;
const LARGE_TEXT = "x".repeat(900);

const DISRUPTIONS = [
  "none",
  "restart_in_minute",
  "restart_in_hour",
  "down_at_minute",
  "down_at_hour",
  "one_misses_all",
] as const;

export interface JumpPlan {
  readonly servers: 1 | 3;
  readonly jumpMs: number;
  /** The time after which the jump is undone, or null if the clocks are right. */
  readonly correctedAfterMs: number | null;
  readonly disruption: typeof DISRUPTIONS[number];
}

export function planOf(seed: number): JumpPlan {
  const random = new Prng(seed ^ 0x5713e9);
  const isCorrected = random.chance(0.25);
  const disruption = DISRUPTIONS[seed % DISRUPTIONS.length];
  return {
    servers: disruption === "one_misses_all" ? 3 : random.pick([1, 3]),
    jumpMs: random.pick([10 * MINUTE_MS, 8 * HOUR_MS, 8 * HOUR_MS, 9_600 * HOUR_MS]),
    correctedAfterMs: isCorrected ? 20_000 : null,
    disruption: isCorrected && disruption !== "restart_in_minute" ? "none" : disruption,
  };
}

interface Kind {
  /** Stores an item that lasts for `LIFETIME_MS`, and returns a test of whether it still does. */
  write(world: JumpWorld, name: string): Promise<() => Promise<boolean> | boolean>;
}

const isListed = (job, ...states) => async () => states.includes((await job.status()).state);

const KINDS: Record<string, Kind> = {
  message: {
    async write({ client }, name) {
      await client.enqueue(name, "text");
      return async () => await client.offset(name, 0, "earliest") === 0;
    },
  },
  superseded: {
    async write(world, name) {
      for (const value of [LARGE_TEXT, "small"]) await world.produce(name, "key", value);
      return () => world.sizeOf(name) > LARGE_TEXT.length;
    },
  },
  tombstone: {
    async write(world, name) {
      await world.produce(name, "key", "small");
      await world.produce(name, LARGE_TEXT, null);
      return () => world.sizeOf(name) > LARGE_TEXT.length;
    },
  },
  id: {
    async write({ client }, id) {
      const add = (uniqueForMs) => client.enqueue("ids", "job", { id, uniqueForMs });
      await add(LIFETIME_MS);
      return async () => (await add(1_000)).duplicate;
    },
  },
  delayed_id: {
    async write({ client }, id) {
      const half = LIFETIME_MS / 2;
      await client.enqueue("ids", "job", { id, delayMs: half, uniqueForMs: half });
      return async () => (await client.enqueue("ids", "job", { id, uniqueForMs: 1_000 })).duplicate;
    },
  },
  group: {
    async write({ client, machines }, name) {
      const consumer = client.consumer(name, ["events"], { from: "earliest" });
      await consumer.next();
      await consumer.commit();
      await consumer.stop();
      const leader = () => leaderOf(machines, COORDINATOR_TOPIC, coordinatorPartitionOf(name));
      return () => leader().machine.members.groups.has(name);
    },
  },
  key: {
    async write({ client }, name) {
      await client.kv.set(name, "value", { ttlMs: LIFETIME_MS });
      return async () => await client.kv.get(name) !== null;
    },
  },
  result: {
    async write({ queue }) {
      const job = await queue.add("result");
      await job.result();
      return isListed(job, "done");
    },
  },
  dead_job: { write: async ({ doomed }) => isListed(await doomed.add(""), "dead") },
  backoff: { write: async ({ queue }) => isListed(await queue.add("backoff"), "delayed") },
  sleep: {
    write: async ({ queue }) => isListed(await queue.add("sleep"), "suspended"),
  },
  sleep_until: { write: async ({ queue }) => isListed(await queue.add("date"), "suspended") },
  visibility: {
    async write(world, name) {
      await world.client.enqueue(name, "text");
      const options = { maxMessages: 1, visibilityMs: LIFETIME_MS, waitMs: 2_000 };
      assert((await world.sqs(name).receive(options)).length === 1, `${name} is received`);
      return async () => (await world.sqs(name).counts()).inFlight === 1;
    },
  },
};

function leaderOf(machines, topic: string, partition: number) {
  return machines.filter(({ running }) => running)
    .map(({ broker }) => broker.servedReplica(topic, partition))
    .find((served) => served?.replica.isLeader);
}

const DELETED_BY_BROKERS = ["message", "superseded", "tombstone", "group"];

const MOMENTS = ["before", "first_minute", "last_minutes"] as const;

interface Item {
  readonly name: string;
  readonly earliestMs: number;
  readonly latestMs: number;
  readonly lasts: () => Promise<boolean> | boolean;
}

class JumpWorld {
  /** The time that has passed for a running machine. */
  private skippedMs = 0;
  private items: Item[] = [];
  readonly queue;
  readonly doomed;

  constructor(readonly cluster: VirtualCluster, readonly plan: JumpPlan) {
    const backoff = { backoffMs: LIFETIME_MS, longestBackoffMs: LIFETIME_MS };
    // A history would answer for a result that has expired.
    this.queue = this.client.queue("q", { ...backoff, keepResultsMs: LIFETIME_MS, history: false });
    const dying = {
      retries: 0,
      deadLetters: "dead",
      keepDeadMs: LIFETIME_MS,
      keepResultsMs: 1_000,
    };
    this.doomed = this.client.queue("doomed", dying);
  }

  get client() {
    return this.cluster.program.client;
  }

  get machines() {
    return this.cluster.deployment.machines;
  }

  get nowMs(): number {
    return this.cluster.nowMs + this.skippedMs;
  }

  /** Uses the connections of a running server, as its SQS front end does. */
  sqs(name: string): SqsQueue {
    const { caller, options: { clock } } = this.machines.find((one) => one.running)!.server!;
    const bootstrap = this.machines.map(({ address }) => address);
    const { newRequestId } = this.client;
    const random = this.cluster.random.fork();
    const client = Client.unconnected({ bootstrap, caller, clock, random, newRequestId });
    return new SqsQueue(client, { name, isFifo: false, retentionMs: 0, redrive: null });
  }

  async produce(topic: string, key: string, value: string | null): Promise<void> {
    await this.client.producer({ compression: "none" }).send(topic, { key, value });
  }

  sizeOf(topic: string): number {
    return leaderOf(this.machines, topic, 0).machine.describe().sizeBytes;
  }

  private createCompacted(name: string, durations: Record<string, number>) {
    const options = Object.entries({ "cleanup.policy": "compact", ...durations })
      .map(([name, value]) => ({ name, value: String(value) }));
    const settings = { retentionBytes: 0, retentionMs: 0 };
    const request = { requestId: name, name, partitions: 1, settings, options };
    return this.client.managers.request(createConfiguredTopicMethod, request, 20_000);
  }

  async prepare(): Promise<void> {
    const { client, cluster } = this;
    await client.createTopic("ids", { partitions: 1 });
    await client.createTopic("events", { partitions: 1, retentionMs: 0 });
    await client.enqueue("events", "text");
    for (const moment of MOMENTS) {
      await client.createTopic(`message-${moment}`, { partitions: 1, retentionMs: LIFETIME_MS });
      await this.createCompacted(`superseded-${moment}`, {
        "min.compaction.lag.ms": LIFETIME_MS,
        "max.compaction.lag.ms": LIFETIME_MS,
      });
      await this.createCompacted(`tombstone-${moment}`, {
        "max.compaction.lag.ms": 1_000,
        "delete.retention.ms": LIFETIME_MS,
      });
      await client.createTopic(`visibility-${moment}`, { partitions: 1, untilDone: true });
      await this.sqs(`visibility-${moment}`).configure();
    }
    this.doomed.process(() => Promise.reject(new Error("It must die")), { onError() {} });
    this.queue.process(async (job) => {
      if (job.data === "backoff" && job.attempt === 1) throw new Error("It must be retried");
      if (job.data === "sleep") await job.sleep("nap", LIFETIME_MS);
      if (job.data === "date") {
        await job.sleepUntil("nap", cluster.program.clock.wallMs() + LIFETIME_MS);
      }
      return "done";
    }, { onError() {}, concurrency: 4 });
  }

  async write(moment: typeof MOMENTS[number]): Promise<void> {
    const { jumpMs, correctedAfterMs, servers, disruption } = this.plan;
    // A sleep may count towards the age of older data.
    const isExact = moment !== "before" || correctedAfterMs !== null;
    await this.cluster.settle(Promise.all(
      Object.entries(KINDS).map(async ([kind, { write }]) => {
        const name = `${kind}-${moment}`;
        const endMs = this.nowMs + LIFETIME_MS;
        const earliestMs = endMs - MINUTE_MS - (isExact ? 0 : jumpMs);
        // A single server suspends deletions for another hour, and a replica that has caught up may
        // hold a message in one segment with much later entries. A new leader spares groups.
        const mayWait = servers === 1 || disruption === "one_misses_all" ||
          (kind === "group" && disruption !== "none");
        const waitMs = mayWait && DELETED_BY_BROKERS.includes(kind) ? HOUR_MS : 0;
        const latestMs = endMs + waitMs + LATENESS_MS;
        this.items.push({ name, earliestMs, latestMs, lasts: await write(this, name) });
      }),
    ));
    await this.cluster.run(1_500);
  }

  /** Throws if an item has ended too early, or lasts too long. */
  async check(): Promise<void> {
    const { items, nowMs } = this;
    const lasting = await this.cluster.settle(Promise.all(items.map(({ lasts }) => lasts())));
    for (const [at, { name, earliestMs, latestMs }] of items.entries()) {
      const minutes = (timeMs: number) => `${Math.round(Math.abs(timeMs - nowMs) / MINUTE_MS)} min`;
      if (lasting[at]) assert(nowMs < latestMs, `${name} lasts ${minutes(latestMs)} too long`);
      else assert(nowMs >= earliestMs, `${name} has ended ${minutes(earliestMs)} early`);
    }
    this.items = items.filter((_, at) => lasting[at]);
  }

  /** Lets the time pass until `timeMs`, of which only the last seconds are simulated. */
  async passUntil(timeMs: number, simulatedMs = 4_000): Promise<void> {
    const skippedMs = Math.max(0, timeMs - this.nowMs - simulatedMs);
    for (const machine of this.machines) machine.skipTime(skippedMs);
    this.cluster.program.clock.jumpWall(skippedMs);
    this.skippedMs += skippedMs;
    await this.cluster.run(Math.max(0, timeMs - this.nowMs));
  }

  /** Returns a function that commits the transaction, and rejects if it has timed out. */
  private beginTransaction(): () => Promise<unknown> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const committed = this.client.transaction(async (transaction) => {
      // The coordinator learns of the transaction only when a full batch is sent.
      await transaction.produce("events", { value: new Uint8Array(64 * 1024) });
      await transaction.produce("events", { value: "text" });
      await promise;
    }, { timeoutMs: 5 * MINUTE_MS });
    return () => {
      resolve();
      return committed;
    };
  }

  stopAll(): void {
    for (const machine of this.machines) machine.stop("power");
  }

  async startAll(): Promise<void> {
    for (const machine of this.machines) if (!machine.running) machine.start();
    await this.cluster.run(4_000);
  }

  /** Gives every leadership to one server. */
  async elect(target): Promise<void> {
    for (const replica of this.machines.flatMap((machine) => machine.replicas())) {
      const id = target.lastIdIn(replica.group);
      if (replica.isLeader && id !== null) replica.transferLeadership(id);
    }
    await this.cluster.run(2_000);
  }

  async jump(): Promise<void> {
    const { jumpMs, correctedAfterMs, disruption } = this.plan;
    const { cluster, machines } = this;
    if (disruption === "one_misses_all") machines[2].stop("kill");
    await cluster.run(disruption === "one_misses_all" ? 15_000 : 11_000);
    const startMs = this.nowMs;
    for (const machine of machines) machine.jumpClock(jumpMs);
    if (correctedAfterMs === null) cluster.program.clock.jumpWall(jumpMs);
    const commit = this.beginTransaction();
    await this.write("first_minute");
    if (disruption === "restart_in_minute") await this.restartAt(this.nowMs);
    if (correctedAfterMs !== null) {
      await this.passUntil(startMs + correctedAfterMs, correctedAfterMs);
      for (const machine of machines) machine.jumpClock(-jumpMs);
      await cluster.run(15_000);
    }
    await this.passUntil(startMs + 45_000);
    if (disruption === "down_at_minute") await this.restartAt(startMs + 2 * MINUTE_MS);
    await this.passUntil(startMs + 3 * MINUTE_MS);
    await cluster.settle(commit());
    await this.check();
    await this.passUntil(startMs + 57 * MINUTE_MS);
    await this.write("last_minutes");
    if (disruption === "restart_in_hour") await this.restartAt(this.nowMs);
    if (disruption === "down_at_hour") await this.restartAt(startMs + 62 * MINUTE_MS);
    await this.passUntil(startMs + 63 * MINUTE_MS);
    if (disruption === "one_misses_all") {
      await this.startAll();
      await cluster.run(6_000);
      await this.elect(machines[2]);
    }
    for (const minutes of [66, 87, 105, 120, 128, 144, 162, 175, 240]) {
      await this.passUntil(startMs + minutes * MINUTE_MS, BEFORE_CHECK_MS);
      await this.check();
    }
    assert(this.items.length === 0, `${this.items.map(({ name }) => name)} never ended`);
  }

  private async restartAt(timeMs: number): Promise<void> {
    this.stopAll();
    await this.passUntil(timeMs, 0);
    await this.startAll();
  }
}

/** Starts servers whose clocks agree with that of the program. */
export function startServers(seed: number, servers: number) {
  const growth = { initialMembers: servers, joinsAtMs: [], secondIsLostAtMs: null };
  const timing = { heartbeatMs: 250, electionTimeoutMs: 1_000, retentionEveryMs: 500 };
  const options = { ...timing, managers: 0, brokers: servers, growth, isUpgraded: false };
  return VirtualCluster.start(
    seed,
    { ...options, groupRetentionMs: LIFETIME_MS },
    undefined,
    ({ deployment, program }) => {
      for (const machine of deployment.machines) {
        machine.jumpClock(program.clock.wallMs() - machine.clock.wallMs());
      }
    },
  );
}

export async function runJump(seed: number, plan: JumpPlan = planOf(seed)): Promise<void> {
  const cluster = await startServers(seed, plan.servers);
  const world = new JumpWorld(cluster, plan);
  await cluster.settle(world.prepare());
  await world.write("before");
  await world.jump();
}

if (import.meta.main) {
  const [first, count] = Deno.args.map(Number);
  for (let seed = first; seed < first + count; seed += 1) {
    const outcome = await runJump(seed).then(() => "ok", (thrown) => {
      Deno.exitCode = 1;
      return thrown.message;
    });
    console.log(seed, JSON.stringify(planOf(seed)), outcome);
  }
}
