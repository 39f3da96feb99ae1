/**
 * An operator at a command line: every command is one request to the managers, repeated for a few
 * seconds like `trilog` does, and then given up. What was requested goes on by itself.
 */

import { sleep } from "../../../base/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { levelMethod } from "../../../queue/manager/cluster_level.ts";
import {
  alterTopicMethod,
  clusterStatusMethod,
  createConfiguredTopicMethod,
  createTopicMethod,
  deleteTopicMethod,
  drainBrokerMethod,
  type Method,
  movePartitionMethod,
  nextEpochOffset,
  rebalanceMethod,
  recoverPartitionMethod,
  removeBrokerMethod,
} from "../../../queue/protocol/mod.ts";
import { ClientProcess } from "./clients.ts";
import type { OperatorFault } from "./faults.ts";
import type { Machine } from "./machine.ts";
import { DEAD_LETTERS, type PartitionGroup, type TopicPlan } from "./options.ts";
import type { MemberChange, MemberState } from "../../../consensus/node/protocol.ts";
import { changeManagersMethod, LEARN_MS } from "../../../queue/manager/change_managers.ts";
import { raftGroup } from "../../../queue/broker/hosting_notes.ts";
import { canElect } from "../../../queue/metadata/survivors.ts";
import { survivorsOf } from "../../explain/stuck.ts";

/** Rounds follow each other closely. */
const COMPACTED = [
  { name: "cleanup.policy", value: "compact" },
  { name: "max.compaction.lag.ms", value: "1000" },
];
/** How long an operator waits for an answer. */
const PATIENCE_MS = 5_000;
const PAUSE_MS = 200;
/** A topic is not made larger than this. */
const MOST_PARTITIONS = 6;
/** How long an operator waits for a drained broker to be empty. */
const RETIRE_ATTEMPTS = 30;
const RETIRE_PAUSE_MS = 1_000;
/** Time for a broker to say what it has of a partition. */
const SURVEY_MS = 3_000;
/** Time for a change of managers, and for its answer to arrive. */
const CHANGE_MS = 2_000;
const WAY_MS = 1_000;
const LINEARIZABLE = { consistency: "linearizable" } as const;

export class Operator extends ClientProcess {
  private shortTopics = 0;
  /** Recoveries of partitions and replacements of managers: they are seen through. */
  private readonly unfinished: Promise<void>[] = [];

  /** Sends the requests of a fault; the answer comes later, if at all. */
  request(fault: OperatorFault): void {
    const ended = this.carryOut(fault).catch(() => {});
    // Nothing may go while the deployment is read through.
    if (fault.kind === "short_topic") this.unfinished.push(ended);
  }

  /** Makes topics, however long that takes. */
  async createTopics(topics: readonly TopicPlan[]): Promise<void> {
    for (const { name, partitions, retentionBytes, isCompacted } of topics) {
      const requestId = this.client.newRequestId();
      const settings = { retentionBytes, retentionMs: 0 };
      const topic = { requestId, name, partitions, settings };
      if (!isCompacted) await this.insist(createTopicMethod, topic);
      else await this.insist(createConfiguredTopicMethod, { ...topic, options: COMPACTED });
    }
  }

  /** Sees through what must not stay half done, and ends every draining, so that a deployment can come to rest. */
  async finish(): Promise<void> {
    await Promise.all(this.unfinished);
    for (const { name: broker, part } of this.deployment.brokers) {
      if (part === "spare" || part === "gone") continue;
      const requestId = this.client.newRequestId();
      await this.insist(drainBrokerMethod, { requestId, broker, draining: false })
        .catch((thrown) => {
          if (toTrilogError(thrown).code !== "no_such_broker") throw thrown;
        });
    }
    if (this.deployment.options.isUpgraded) {
      await this.untilDone(() => this.raiseLevel());
    }
  }

  /** Asks for the next level; whether the cluster has the highest then. */
  raiseLevel(): Promise<boolean> {
    // It fails where a server is missing, or no manager answers.
    return this.ask(levelMethod, { raise: true, deadlineMs: PATIENCE_MS })
      .then(({ level }) => level === this.deployment.options.newLevel, () => false);
  }

  /** Recovers a partition from what is left of it, however long that takes. */
  recover(lost: PartitionGroup): void {
    // A refusal may end: the managers may still think that the others are sound.
    this.unfinished.push(this.untilDone(() => this.tryRecovery(lost)));
  }

  /** Puts a manager on a new machine in the place of another one; false: that one is leaving. */
  replaceManager(old: Machine): boolean {
    if (old.part !== "member") return false;
    this.unfinished.push(this.replace(old, this.deployment.addManager()));
    return true;
  }

  /** Begins to move a partition to the brokers of these names. */
  move(topic: string, partition: number, brokers: readonly string[]): void {
    const request = { requestId: this.client.newRequestId(), topic, partition, brokers };
    this.ask(movePartitionMethod, request).catch(() => {});
  }

  private async carryOut(fault: OperatorFault): Promise<void> {
    const { brokers, options: { topics } } = this.deployment;
    const requestId = this.client.newRequestId();
    switch (fault.kind) {
      case "move": {
        const plan = topics[fault.topic % topics.length];
        const names = fault.brokers.map((number) => brokers[number].name);
        const partition = fault.partition % plan.partitions;
        const request = { requestId, topic: plan.name, partition, brokers: names };
        await this.ask(movePartitionMethod, request);
        return;
      }
      case "drain": {
        const broker = brokers[fault.broker].name;
        await this.ask(drainBrokerMethod, { requestId, broker, draining: true });
        await sleep(this.clock, fault.forMs);
        await this.drain(broker, false);
        return;
      }
      case "rebalance":
        await this.ask(rebalanceMethod, null);
        return;
      case "alter": {
        const { name } = topics[fault.topic % topics.length];
        const { retentionBytes } = fault;
        const request = { requestId, name, partitions: null, retentionBytes, retentionMs: null };
        await this.ask(alterTopicMethod, request);
        return;
      }
      case "grow": {
        const { name } = fault.topic === "letters"
          ? DEAD_LETTERS
          : topics[fault.topic % topics.length];
        const known = this.deployment.metadata?.topics.get(name)?.partitions.length ?? 0;
        if (known === 0 || known >= MOST_PARTITIONS) return;
        const request = { requestId, name, retentionBytes: null, retentionMs: null };
        await this.ask(alterTopicMethod, { ...request, partitions: known + 1 });
        return;
      }
      case "short_topic": {
        const name = `short${this.shortTopics += 1}`;
        const settings = { retentionBytes: 0, retentionMs: 0 };
        await this.ask(createTopicMethod, { requestId, name, partitions: 2, settings });
        await sleep(this.clock, fault.forMs);
        await this.ask(deleteTopicMethod, { requestId: this.client.newRequestId(), name });
        return;
      }
      case "retire":
        await this.retire(brokers[fault.broker]);
        return;
    }
  }

  /** Drains a broker and, if it is empty in time, removes it. */
  private async retire(machine: Machine): Promise<void> {
    if (machine.part !== "member") return;
    const broker = machine.name;
    await this.drain(broker, true);
    machine.part = "leaving";
    for (let attempt = 0; attempt < RETIRE_ATTEMPTS; attempt += 1) {
      await sleep(this.clock, RETIRE_PAUSE_MS);
      try {
        await this.ask(removeBrokerMethod, { requestId: this.client.newRequestId(), broker });
      } catch (thrown) {
        if (toTrilogError(thrown).code !== "no_such_broker") continue;
      }
      // Its process hears of it from the managers and ends.
      return;
    }
    await this.drain(broker, false);
  }

  /** As `trilog cluster recover`: whether the partition goes on, or has nothing to lose. */
  private async tryRecovery({ topic, partition, group }: PartitionGroup): Promise<boolean> {
    const { client, deployment } = this;
    const { partitions, brokers } = await this.ask(clusterStatusMethod, LINEARIZABLE);
    const found = partitions.find((one) => one.topic === topic && one.partition === partition);
    if (found === undefined || raftGroup(found) !== group) return true;
    const survivors = await survivorsOf(found, brokers, client.askServer.bind(client), SURVEY_MS);
    // What the lost ones had sent may still arrive: then the next look shows something else.
    if (canElect(survivors)) return deployment.leader(group) !== null;
    if (survivors.length === 0) return false;
    const [{ endOffset, replicaId: survivor, quorums }] = survivors;
    // What the survivor has may be lost from its end on, also where the answer does not return.
    const lostMs = deployment.scheduler.nowMs + PATIENCE_MS;
    deployment.reference.noteRecovery(topic, partition, endOffset, lostMs);
    const known = Math.max(found.endOffset, ...survivors.map((one) => one.endOffset));
    const what = { requestId: client.newRequestId(), topic, partition, epoch: found.epoch };
    const from = { survivor, endOffset: nextEpochOffset(endOffset, known), quorums };
    await this.ask(recoverPartitionMethod, { ...what, ...from });
    return true;
  }

  /** As `trilog cluster replace-manager`: ends when `newcomer` votes and `old` is gone. */
  private async replace(old: Machine, newcomer: Machine): Promise<void> {
    const { name, address } = newcomer;
    const replacement = { action: "replace", name, address, replaces: old.name } as const;
    await this.untilDone(async () => {
      const state = await this.change(replacement);
      if (state === "voter") return true;
      // A repeat is refused where the old one has lost its disk meanwhile: the new one votes already.
      const role = await this.roleOf(name);
      if (role === "leader" || role === "follower") return true;
      if (state !== null && newcomer.part === "spare") {
        newcomer.part = "member";
        newcomer.start();
      }
      return false;
    });
    await sleep(this.clock, LEARN_MS);
    old.part = "leaving";
    const removal = { action: "remove", name: old.name, address: null, replaces: null } as const;
    await this.untilDone(async () =>
      await this.change(removal) === "removed" ||
      await this.roleOf(old.name) === "none"
    );
    old.part = "gone";
    if (old.running) old.stop("kill");
  }

  /** Null where it is under way, could not begin, or was refused: what is true then is asked for. */
  private change(wanted: MemberChange): Promise<MemberState | null> {
    const request = {
      requestId: `${wanted.action}-${wanted.name}`,
      ...wanted,
      deadlineMs: CHANGE_MS,
    };
    const longestMs = CHANGE_MS + WAY_MS;
    return this.client.managers.request(changeManagersMethod, request, longestMs, longestMs)
      .catch(() => null);
  }

  /** What a manager is by now, `none` where there is none of that name; null: no answer. */
  private roleOf(name: string): Promise<string | null> {
    const { managers } = this.client;
    return managers.request(clusterStatusMethod, LINEARIZABLE, CHANGE_MS).then((status) => {
      managers.update(status.managers);
      return status.managers.find(({ id }) => id === name)?.role ?? "none";
    }, () => null);
  }

  private drain(broker: string, draining: boolean): Promise<unknown> {
    return this.ask(drainBrokerMethod, { requestId: this.client.newRequestId(), broker, draining });
  }

  private ask<Request, Answer>(method: Method<Request, Answer>, request: Request): Promise<Answer> {
    return this.client.managers.request(method, request, PATIENCE_MS);
  }

  /** Repeats until it is answered otherwise than by a failure that may pass. */
  private async insist<Request, Answer>(
    method: Method<Request, Answer>,
    request: Request,
  ): Promise<void> {
    for (;;) {
      try {
        await this.ask(method, request);
        return;
      } catch (thrown) {
        const error = toTrilogError(thrown);
        if (!error.retryable) throw error;
        await sleep(this.clock, PAUSE_MS);
      }
    }
  }

  /** Repeats an attempt until it is done, however long that takes. */
  private async untilDone(attempt: () => Promise<boolean>): Promise<void> {
    for (;;) {
      try {
        if (await attempt()) return;
      } catch {
        // What fails or is refused may pass.
      }
      await sleep(this.clock, PAUSE_MS);
    }
  }
}
