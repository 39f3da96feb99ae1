/**
 * This module simulates members of classic Kafka groups. It sends the requests that brokers would
 * forward to the managers, on virtual time.
 */

import { concatBytes, utf8 } from "../../lib/base/encoding/bytes.ts";
import { sleep } from "../../lib/base/time/clock.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import {
  joinKafkaGroupMethod,
  type JoinKafkaGroupResponse,
  type KafkaGroupRefusal,
  kafkaGroupsMethod,
  type KafkaGroupView,
  kafkaHeartbeatMethod,
  leaveKafkaGroupMethod,
  type Method,
  syncKafkaGroupMethod,
  type SyncKafkaGroupResponse,
} from "../../lib/protocol/mod.ts";
import { Managers } from "./manager_fixture.ts";

const LONG_POLL_MS = 2_000;

/** Encodes a consumer assignment of partitions of topic `t`; see `kafka_assignment.ts`. */
export function assignmentOf(...partitions: number[]): Uint8Array {
  const numbers = new Uint8Array(4 * (1 + partitions.length));
  const view = new DataView(numbers.buffer);
  [partitions.length, ...partitions].forEach((number, at) => view.setInt32(4 * at, number));
  return concatBytes([Uint8Array.of(0, 0, 0, 0, 0, 1, 0, 1), utf8("t"), numbers]);
}

export class KafkaMembers {
  constructor(readonly managers = new Managers(undefined, undefined, 0, true)) {}

  static async start(
    managers = new Managers(undefined, undefined, 0, true),
  ): Promise<KafkaMembers> {
    await managers.advance(1_000);
    await managers.register("b1", "b2", "b3");
    await managers.createTopic("t", "m1", 6);
    return new KafkaMembers(managers);
  }

  [Symbol.dispose](): void {
    this.managers.stop();
  }

  get coordinators() {
    return this.managers.coordinatorPartitions!;
  }

  member(id: string, more: Partial<Member> = {}): Member {
    return Object.assign(new Member(this, id), more);
  }

  /** Advances the clock until all promises have resolved, and returns their results. */
  together<T>(work: readonly Promise<T>[]): Promise<T[]> {
    return this.managers.clock.settle(Promise.all(work));
  }

  /** Sends a heartbeat for each member and returns the refusals. */
  heartbeats(...members: readonly Member[]): Promise<KafkaGroupRefusal[]> {
    return this.together(members.map((member) => member.heartbeat()));
  }

  /** Returns the refusals of a member's heartbeat and of its check whether it may commit. */
  standing(member: Member): Promise<KafkaGroupRefusal[]> {
    return this.together([member.heartbeat(), member.heartbeat(true)]);
  }

  /** Sends a request as a broker does, retrying while there is no leader or the leader changes. */
  async ask<Request, Reply>(method: Method<Request, Reply>, request: Request): Promise<Reply> {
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

  async join(): Promise<JoinKafkaGroupResponse> {
    for (;;) {
      const response = await this.members.ask(joinKafkaGroupMethod, {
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
        maxWaitMs: LONG_POLL_MS,
      });
      if (response.pending) continue;
      if (response.refusal === "none") {
        this.isNew = false;
        this.generation = response.generation;
      }
      return response;
    }
  }

  async sync(
    assignments: Readonly<Record<string, Uint8Array>> = {},
  ): Promise<SyncKafkaGroupResponse> {
    for (;;) {
      const response = await this.members.ask(syncKafkaGroupMethod, {
        ...this.standing,
        assignments: Object.entries(assignments)
          .map(([member, assignment]) => ({ member, assignment })),
        maxWaitMs: LONG_POLL_MS,
      });
      if (!response.pending) return response;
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

  /**
   * Joins and syncs. If this member is the group leader, it assigns each member one partition of
   * `t`.
   */
  async joinAndSync(): Promise<Uint8Array> {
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
