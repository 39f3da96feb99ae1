/** This module runs the groups and the readers of the workload `consumers`. */

import { toTrilogError } from "../../../../../../base/errors.ts";
import {
  type PartitionOffset,
  resetGroup,
  type ResetTarget,
} from "../../../../../../client/consumer/group_offsets.ts";
import { COORDINATOR_TOPIC, deleteGroupMethod } from "../../../../../../protocol/mod.ts";
import type { PartitionContent } from "../../../../deployment/clients.ts";
import type { Call, Loss } from "../../../history.ts";
import { command } from "../../../operator/commands.ts";
import type { WorkloadPlan } from "../../../plan.ts";
import type { Program } from "../../../programs.ts";
import type { Session } from "../../../session.ts";
import type { RunningWorkload } from "../../../workload.ts";
import type { MixWorld } from "../../../world.ts";
import { Sender } from "../sender.ts";
import { restartAfterLosses } from "../support.ts";
import { ClassicMember } from "./classic_member.ts";
import { bodyOf, Deliveries } from "./deliveries.ts";

/** The name of the group of each front end. */
export const GROUPS = { library: "readers", kafka: "kafka-readers" } as const;
export type Via = keyof typeof GROUPS;

export interface Settings {
  readonly topic: string;
  readonly members: readonly Via[];
}

/** A reset or a deletion of a group. */
interface Rewind {
  readonly group: string;
  readonly call: Call;
  /** Whether it may skip messages. */
  readonly mayAdvance: boolean;
  /** The new offsets, or null if the group starts again at the first message. */
  readonly targets: readonly PartitionOffset[] | null;
}

const RESTART_DELAY_MS = 300;
const MAX_READS = 5;

export class Consumers implements RunningWorkload {
  readonly sender: Sender;
  private readonly deliveries: Deliveries;
  private readonly isCompacted: boolean;
  private readonly members: { readonly group: string; readonly program: Program }[] = [];
  private readonly rewinds: Rewind[] = [];
  /** What the topic held at the last probe, all of which each group must receive. */
  private contents: readonly PartitionContent[] = [];

  constructor(private readonly world: MixWorld, private readonly plan: WorkloadPlan<Settings>) {
    const { user, settings: { topic } } = plan;
    this.sender = new Sender(world, user, topic, "consumers");
    this.isCompacted = world.plan.topics.some(({ name, compact }) => name === topic && compact);
    this.deliveries = new Deliveries(world, topic, this.isCompacted);
  }

  private get groups(): string[] {
    return [...new Set(this.members.map(({ group }) => group))];
  }

  setUp(): void {
    const { world, deliveries, plan: { user, settings: { topic, members } } } = this;
    for (const [at, via] of members.entries()) {
      const group = GROUPS[via];
      const launch = (session: Session, exit: (forMs: number) => void) =>
        via === "kafka"
          ? new ClassicMember(world, session, group, topic, deliveries)
          : this.launchConsumer(session, () => exit(RESTART_DELAY_MS));
      const name = `consumer${at + 1}`;
      this.members.push({
        group,
        program: world.startProgram({ name, user, role: "consumer", launch }),
      });
    }
    const programs = this.members.map(({ program }) => program);
    world.judge.watch(restartAfterLosses(world, programs, (loss) => this.isDeletion(loss)));
  }

  async probe(): Promise<void> {
    const { world, deliveries } = this;
    for (const waiting = new Set(this.groups); waiting.size > 0;) {
      const { address, body } = await this.sender.sendOne();
      const { partition, offset } = address!;
      await world.sleep(1_000);
      for (const group of waiting) {
        if (deliveries.lastTimeOf(group, partition, offset, body) >= 0) waiting.delete(group);
      }
    }
    this.contents = await this.readTopic();
  }

  pending(): string[] {
    const { world: { deployment }, plan: { settings: { topic } } } = this;
    const records = deployment.metadata?.topics.get(topic)?.partitions ?? [];
    return this.contents.flatMap(({ values }, partition) => {
      const startOffset = deployment.startOffset(records[partition]?.raftGroupId ?? "");
      return [...values].filter(([offset]) => offset >= startOffset).flatMap(([offset, body]) =>
        this.groups.filter((group) => this.isOwed(group, partition, offset, body))
          .map((group) => `${group} has not received ${topic}/${partition}/${offset}`)
      );
    });
  }

  async audit(): Promise<void> {
    this.deliveries.audit(await this.readTopic());
  }

  /** Reads a few batches from a fraction of a partition's offsets on. */
  read(number: number, place: number): Promise<Call> {
    const { world, deliveries, plan: { user, settings: { topic } } } = this;
    const session = world.session(user);
    const { client } = session;
    const needs = [["consume", topic]] as const;
    return session.call(
      { kind: "read", isRead: true, subject: topic, via: "library", needs },
      async () => {
        const partition = number % (await client.topic(topic)).partitions.length;
        const start = await client.offset(topic, partition, "earliest");
        const end = await client.offset(topic, partition, "latest");
        const from = start + Math.max(0, Math.floor(place * (end - start)));
        const reader = client.reader(topic, partition, {
          from,
          maxBytes: 2_000,
          patienceMs: 3_000,
        });
        for (let reads = 0; reader.offset < end && reads < MAX_READS; reads += 1) {
          const { records } = await reader.next();
          for (const record of records) deliveries.record("reader", partition, record);
        }
      },
    );
  }

  /** Resets a group, or deletes it if `to` is null. Its members first stop for `stopMs`, if any. */
  async rewind(via: Via, to: ResetTarget | null, stopMs: number): Promise<Call> {
    const { world, world: { operator }, plan: { settings: { topic } } } = this;
    const group = GROUPS[via];
    const stopped = this.members.filter((member) => member.group === group && stopMs > 0);
    await Promise.all(stopped.map(({ program }) => program.stop(stopMs)));
    let targets: readonly PartitionOffset[] | null = null;
    const mayAdvance = to !== null && to.kind !== "earliest";
    const call = to === null
      ? await command(world, "delete_consumers", group, deleteGroupMethod, { group })
      : await operator.call({ kind: "reset_consumers", subject: group }, async (call) => {
        // The record is needed at once, because the operator's process may be killed.
        this.rewinds.push({ group, call, mayAdvance, targets: [] });
        targets = await resetGroup(operator.client, group, topic, to);
      });
    if (call.outcome === "done") this.rewinds.push({ group, call, mayAdvance, targets });
    return call;
  }

  private isDeletion({ topic, excuse }: Loss): boolean {
    return topic === this.plan.settings.topic && excuse === "deleted_topic";
  }

  /** Returns whether a group must still receive a message, for the first time or after a reset. */
  private isOwed(group: string, partition: number, offset: number, body: string): boolean {
    const { world, world: { judge, messages } } = this;
    const rewinds = this.rewinds.filter((rewind) => rewind.group === group);
    const isUndone = ({ topic }: Loss) => topic === null || topic === COORDINATOR_TOPIC;
    const sinceMs = Math.max(
      0,
      ...rewinds.filter(({ targets, call }) =>
        (targets?.some((one) => one.partition === partition && one.offset <= offset) ?? true) &&
        !judge.accepts(world.history.lossSince(call.startMs, isUndone)?.excuse)
      ).map(({ call }) => call.startMs),
    );
    if (this.deliveries.lastTimeOf(group, partition, offset, body) >= sinceMs) return false;
    const message = messages.identify(body);
    const sentMs = message?.call.startMs ?? 0;
    const isSkipped = rewinds.some(({ mayAdvance, call, targets }) =>
      mayAdvance && call.effectUntilMs >= Math.max(sentMs, sinceMs) &&
      (call.outcome !== "done" ||
        targets!.some((one) => one.partition === partition && one.offset > offset))
    );
    // Kafka's consumers know a topic by its name, and continue at their offsets in a new one.
    const deletion = group === GROUPS.kafka
      ? world.history.lossSince(0, (one) => this.isDeletion(one))
      : null;
    const mayBeCompacted = this.isCompacted && message !== null && messages.excuseForLoss(message);
    const excuse = isSkipped ? "consumer_reset" : deletion?.excuse ?? mayBeCompacted;
    if (excuse) judge.excuse(excuse);
    return !excuse;
  }

  private launchConsumer(session: Session, exit: () => void): { stop(): Promise<void> } {
    const { world, deliveries, plan: { settings: { topic } } } = this;
    const { client, random } = session;
    const consumer = client.consumer(GROUPS.library, [topic], {
      from: "earliest",
      onBehind: "earliest",
      autoCommitMs: random.pick([200, 1_000]),
      sessionTimeoutMs: random.pick([1_000, 3_000]),
      revokeMs: 1_000,
    });
    const run = async () => {
      for await (const one of consumer) deliveries.record(GROUPS.library, one.partition, one);
    };
    world.judge.watch(
      run().catch((thrown) => {
        if (toTrilogError(thrown).code === "internal") throw thrown;
        exit();
      }),
    );
    return consumer;
  }

  private readTopic(): Promise<PartitionContent[]> {
    return this.world.operator.readTopic(this.plan.settings.topic, bodyOf);
  }
}
