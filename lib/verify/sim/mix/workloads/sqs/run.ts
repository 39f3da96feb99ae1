/** This module runs the workload `sqs`: its consumers, its probe and its audit. */

import { raftGroupName } from "../../../../../broker/replicas/replica_manifest.ts";
import type { Call, Period } from "../../history.ts";
import type { Message } from "../../messages.ts";
import type { WorkloadPlan } from "../../plan.ts";
import type { Session } from "../../session.ts";
import type { RunningWorkload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { SqsJudge, WATCH_MS } from "./judge.ts";
import { PolicyWatch } from "./policy_watch.ts";
import { Queues } from "./queues.ts";
import { MIN_RETENTION_MS, type Receive, Records, type Settings } from "./records.ts";

const RETRY_DELAY_MS = 500;
/** After a longer outage, a server distrusts its clock. */
const LONG_OUTAGE_MS = 3_600_000;
/** The receives that empty both queues after healing. */
const DRAINING = { max: 10, waitSeconds: 5, visibilitySeconds: 10, patienceMs: 4_000, failing: 0 };

export class SqsRun implements RunningWorkload {
  readonly queues: Queues;
  readonly settings: Settings;
  private readonly records = new Records();
  private readonly judge: SqsJudge;
  private probes = 0;

  constructor(private readonly world: MixWorld, private readonly plan: WorkloadPlan<Settings>) {
    this.settings = plan.settings;
    this.queues = new Queues(world, plan.settings, this.records);
    this.judge = new SqsJudge(world, plan.settings, this.records);
  }

  get session(): Session {
    return this.world.session(this.plan.user);
  }

  async setUp(): Promise<void> {
    const { queue, deadLetters, consumers, attributes: { retentionMs } } = this.settings;
    const create = async (name: string) => {
      const call = await this.queues.create(this.session, name);
      // If another workload already reads the topic, only the operator may set its retention.
      if (call.error?.message.startsWith("InvalidAttributeValue")) {
        const least = Math.max(MIN_RETENTION_MS, retentionMs);
        await this.queues.setAttributes(this.session, { retentionMs: least }, true);
      }
      return call;
    };
    for (const name of [deadLetters, queue]) {
      await this.world.untilDone(() => create(name), RETRY_DELAY_MS);
    }
    if (retentionMs < MIN_RETENTION_MS) {
      await this.queues.setAttributes(this.session, { retentionMs });
    }
    this.world.judge.watch(this.watchLeaders());
    for (const [at, consumer] of consumers.entries()) this.consume(`sqs${at + 1}`, queue, consumer);
  }

  async probe(): Promise<void> {
    const { world, queues, records, settings: { queue, deadLetters } } = this;
    if (this.probes === 0) {
      for (const name of [queue, deadLetters]) this.consume(`drain-${name}`, name, DRAINING);
    }
    const send = { count: 1, group: `probe${this.probes += 1}`, delaySeconds: 0 };
    const sent: Message[] = [];
    while (!sent.some((message) => records.of(message).length > 0)) {
      const [call, [{ message }]] = await queues.send(this.session, queue, send);
      if (call.error?.code === "storage_full") return world.judge.excuse("sqs_deduplication_ids");
      if (call.outcome === "done" && this.mayBeHeldBack()) return;
      sent.push(message);
      await this.createIfMissing(this.session, call);
      await world.sleep(RETRY_DELAY_MS);
    }
  }

  pending(): string[] {
    if (this.mayBeHeldBack()) return [];
    return this.judge.undelivered().map(({ id, topic }) => `${id} of ${topic} is not delivered`);
  }

  /** Copies that no client knows of may still be hidden, so the counts get time to reach zero. */
  async audit(): Promise<void> {
    const { world, queues, settings: { queue, deadLetters } } = this;
    const hasForeign = world.messages.sentTo(queue)
      .some((message) => !this.records.sent.some((sent) => sent.message === message));
    const mayBePostponed = this.mayBePostponed();
    if (mayBePostponed) world.judge.excuse("postponed_expiry");
    for (const name of hasForeign || mayBePostponed ? [] : [queue, deadLetters]) {
      while ((await queues.counts(this.session, name))?.some((count) => count !== 0) ?? true) {
        await world.sleep(2 * RETRY_DELAY_MS);
      }
    }
    this.judge.audit(this.mayBeHeldBack());
  }

  /** Counts the messages of a queue. Each message may have one copy for each attempt to send it. */
  async count(queue: string): Promise<number[] | null> {
    const { history, judge, messages } = this.world;
    const counts = await this.queues.counts(this.session, queue);
    const { queue: source, deadLetters } = this.settings;
    const limit = 3 * (messages.sentTo(source).length + messages.sentTo(deadLetters).length) +
      10 * history.possibleCalls(["move"], deadLetters).length;
    judge.require(
      counts?.every((count) => count >= 0 && count <= limit) ?? true,
      "A queue counts only messages that were sent",
      () => `${queue} has ${counts!.join(", ")} visible, hidden and delayed messages`,
    );
    return counts;
  }

  private mayBePostponed(): boolean {
    const { world, records, settings: { queue } } = this;
    return hadLongOutage(world) &&
      records.sent.some(({ message }) =>
        world.messages.mayHaveExpired(queue, message.call.startMs)
      );
  }

  /** Postponed messages can fill a table whose limit is lowered, which holds back the new ones. */
  private mayBeHeldBack(): boolean {
    const { judge, plan: { cluster } } = this.world;
    const mayBeFull = cluster.limits?.tableSpans !== undefined && this.mayBePostponed();
    if (mayBeFull) judge.excuse("postponed_expiry");
    return mayBeFull;
  }

  /** No client can see which attributes the leaders apply. */
  private async watchLeaders(): Promise<void> {
    const policy = new PolicyWatch(this.world, this.settings.queue);
    for (;; await this.world.sleep(WATCH_MS)) {
      this.sampleRetention();
      policy.check();
    }
  }

  private sampleRetention(): void {
    const { world: { deployment, nowMs }, records, settings: { queue } } = this;
    const topic = deployment.metadata?.topics.get(queue);
    if (topic === undefined) return;
    records.storedRetentions.getOrInsert(topic.settings.retentionMs, nowMs);
    for (const [at, partition] of topic.partitions.entries()) {
      const leader = deployment.leader(raftGroupName(partition))?.machine;
      const broker = deployment.brokers.find((machine) => machine === leader)?.broker;
      const retentionMs = broker?.assignments.replica(partition.raftGroupId)?.settings.retentionMs;
      if (!retentionMs || retentionMs === topic.settings.retentionMs) continue;
      const served = broker!.servedReplica(queue, at);
      if (!served?.space.isFull() && !served?.replica.diskFull) continue;
      records.staleRetentions.push({ retentionMs, atMs: nowMs });
    }
  }

  private consume(name: string, queue: string, consumer: Receive & { failing: number }): void {
    const { world, queues, plan: { user } } = this;
    const launch = (session: Session) => {
      let isStopping = false;
      const loop = async () => {
        while (!isStopping) {
          const [call, deliveries] = await queues.receive(session, queue, consumer);
          await this.createIfMissing(session, call);
          await session.sleep(call.outcome === "done" ? session.random.below(150) : RETRY_DELAY_MS);
          for (const delivery of deliveries) {
            // As in frameworks, a failure ends the batch, which keeps the order of a FIFO queue.
            if (!world.isHealed && session.random.chance(consumer.failing)) break;
            await queues.deleteMessage(session, delivery);
          }
        }
      };
      const done = loop();
      world.judge.watch(done);
      return { stop: () => (isStopping = true, done) };
    };
    world.startProgram({ name, user, role: "consumer", launch });
  }

  private async createIfMissing(session: Session, { error }: Call): Promise<void> {
    if (error?.code !== "no_such_topic") return;
    const { queue, deadLetters } = this.settings;
    for (const name of [deadLetters, queue]) await this.queues.create(session, name);
  }
}

/** To a broker that starts after a long sleep, that sleep looks like an outage. */
function hadLongOutage({ history, memberBrokers }: MixWorld): boolean {
  const isFollowedByStarts = ({ fromMs }: Period) => {
    const stops = history.periodsBetween(["crash", "power", "restart"], fromMs, Infinity);
    const started = memberBrokers.filter(({ name }) => stops.some((one) => one.subject === name));
    return 2 * started.length > memberBrokers.length;
  };
  return history.periodsBetween(["outage", "sleep"], 0, Infinity)
    .filter(({ fromMs, toMs }) => toMs - fromMs >= LONG_OUTAGE_MS)
    .some((period) => period.kind === "outage" || isFollowedByStarts(period));
}
