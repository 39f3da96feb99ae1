/** Members of Kafka groups as brokers speak for them, under managers on virtual time. */

import { concatBytes, utf8 } from "../../../lib/base/bytes.ts";
import { sleep } from "../../../lib/base/clock.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import {
  type JoinKafkaGroupAnswer,
  joinKafkaGroupMethod,
  type KafkaGroupRefusal,
  kafkaGroupsMethod,
  type KafkaGroupView,
  kafkaHeartbeatMethod,
  leaveKafkaGroupMethod,
  type Method,
  type SyncKafkaGroupAnswer,
  syncKafkaGroupMethod,
} from "../../../lib/queue/protocol/mod.ts";
import { Managers } from "./manager_fixture.ts";

const HOLD_MS = 2_000;

/** What a consumer says of partitions of topic `t`: see `kafka_assignment.ts`. */
export function assignmentOf(...partitions: number[]): Uint8Array {
  const numbers = new Uint8Array(4 * (1 + partitions.length));
  const view = new DataView(numbers.buffer);
  [partitions.length, ...partitions].forEach((number, at) => view.setInt32(4 * at, number));
  return concatBytes([Uint8Array.of(0, 0, 0, 0, 0, 1, 0, 1), utf8("t"), numbers]);
}

export class KafkaMembers {
  constructor(readonly managers = new Managers()) {}

  /** At the level at which managers coordinate groups. */
  static async start(managers = new Managers()): Promise<KafkaMembers> {
    managers.level = 1;
    await managers.pass(1_000);
    await managers.register("b1", "b2", "b3");
    await managers.createTopic("t", "m1", 6);
    return new KafkaMembers(managers);
  }

  [Symbol.dispose](): void {
    this.managers.stop();
  }

  member(id: string, more: Partial<Member> = {}): Member {
    return Object.assign(new Member(this, id), more);
  }

  /** Lets all of them go on at the same time; resolves with the answers. */
  together<T>(work: readonly Promise<T>[]): Promise<T[]> {
    return this.managers.clock.settle(Promise.all(work));
  }

  /** What the heartbeats of these are answered. */
  heartbeats(...members: readonly Member[]): Promise<KafkaGroupRefusal[]> {
    return this.together(members.map((member) => member.heartbeat()));
  }

  /** What a heartbeat of this one is answered, and its question whether it may commit. */
  standing(member: Member): Promise<KafkaGroupRefusal[]> {
    return this.together([member.heartbeat(), member.heartbeat(true)]);
  }

  /** As a broker asks: again where no manager leads or the leader has changed. */
  async ask<Request, Answer>(method: Method<Request, Answer>, request: Request): Promise<Answer> {
    for (;;) {
      try {
        return await this.managers.call(method, request);
      } catch (thrown) {
        if (!(thrown instanceof TrilogError) || !thrown.retryable) throw thrown;
        await sleep(this.managers.clock, 50);
      }
    }
  }

  async view(group = "g"): Promise<KafkaGroupView> {
    const { groups } = await this.managers.ask(kafkaGroupsMethod, { groups: [group] });
    return groups[0];
  }
}

export class Member {
  isNew = true;
  generation = 0;
  group = "g";
  instance: string | null = null;
  protocolType = "consumer";
  protocols = ["range"];
  metadata = "subscription";
  sessionTimeoutMs = 10_000;
  rebalanceTimeoutMs = 30_000;

  constructor(private readonly members: KafkaMembers, readonly id: string) {}

  async join(): Promise<JoinKafkaGroupAnswer> {
    for (;;) {
      const answer = await this.members.ask(joinKafkaGroupMethod, {
        group: this.group,
        member: this.id,
        isNew: this.isNew,
        instance: this.instance,
        client: "test",
        host: "127.0.0.1",
        sessionTimeoutMs: this.sessionTimeoutMs,
        rebalanceTimeoutMs: this.rebalanceTimeoutMs,
        protocolType: this.protocolType,
        protocols: this.protocols.map((name) => ({ name, metadata: utf8(this.metadata) })),
        maxWaitMs: HOLD_MS,
      });
      if (answer.pending) continue;
      if (answer.refusal === "none") {
        this.isNew = false;
        this.generation = answer.generation;
      }
      return answer;
    }
  }

  async sync(
    assignments: Readonly<Record<string, Uint8Array>> = {},
  ): Promise<SyncKafkaGroupAnswer> {
    for (;;) {
      const answer = await this.members.ask(syncKafkaGroupMethod, {
        ...this.standing,
        assignments: Object.entries(assignments)
          .map(([member, assignment]) => ({ member, assignment })),
        maxWaitMs: HOLD_MS,
      });
      if (!answer.pending) return answer;
    }
  }

  async heartbeat(commits = false): Promise<KafkaGroupRefusal> {
    return (await this.members.ask(kafkaHeartbeatMethod, { ...this.standing, commits })).refusal;
  }

  async leave(): Promise<KafkaGroupRefusal> {
    const members = [{ id: this.id, instance: this.instance }];
    const request = { group: this.group, members };
    return (await this.members.ask(leaveKafkaGroupMethod, request)).refusals[0];
  }

  /** Joins, and where it leads gives each member one partition of `t`. */
  async takePart(): Promise<Uint8Array> {
    for (;;) {
      const { leader, members } = await this.join();
      const shares = members.map(({ id }, at) => [id, assignmentOf(at)] as const);
      const { refusal, assignment } = await this.sync(
        leader === this.id ? Object.fromEntries(shares) : {},
      );
      if (refusal === "none") return assignment;
    }
  }

  private get standing() {
    const { group, generation, id: member, instance } = this;
    return { group, generation, member, instance };
  }
}
