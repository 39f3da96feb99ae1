/**
 * An operator at a command line: every wish is one request to the managers, repeated for a few
 * seconds like `trilog` does, and then given up. What was wished for goes on by itself.
 */

import { sleep } from "../../../base/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { HIGHEST_LEVEL } from "../../../base/levels.ts";
import { levelMethod } from "../../../queue/manager/cluster_level.ts";
import {
  alterTopicMethod,
  createConfiguredTopicMethod,
  createTopicMethod,
  deleteTopicMethod,
  drainBrokerMethod,
  type Method,
  movePartitionMethod,
  rebalanceMethod,
  removeBrokerMethod,
} from "../../../queue/protocol/mod.ts";
import { replaceManager } from "./new_manager.ts";
import { recoverPartition } from "./partition_recovery.ts";
import type { Reference } from "./reference.ts";
import type { ClientProcess } from "./clients.ts";
import type { Deployment } from "./deployment.ts";
import type { OperatorFault } from "./faults.ts";
import type { Machine } from "./machine.ts";
import { DEAD_LETTERS, type PartitionGroup, type TopicPlan } from "./options.ts";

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

export class Operator {
  private shortTopics = 0;
  /** Recoveries of partitions and replacements of managers: they are seen through. */
  private readonly unfinished: Promise<void>[] = [];

  constructor(
    private readonly environment: ClientProcess,
    private readonly deployment: Deployment,
    private readonly reference: Reference,
  ) {}

  /** Begins to wish for something; the answer comes later, if at all. */
  wish(fault: OperatorFault): void {
    const ended = this.carryOut(fault).catch((thrown) => void toTrilogError(thrown));
    // Nothing may go while the deployment is read through.
    if (fault.kind === "short_topic") this.unfinished.push(ended);
  }

  /** Makes topics, however long that takes. */
  async createTopics(topics: readonly TopicPlan[]): Promise<void> {
    for (const { name, partitions, retentionBytes, isCompacted } of topics) {
      const requestId = this.newRequestId();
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
      const requestId = this.newRequestId();
      await this.insist(drainBrokerMethod, { requestId, broker, draining: false })
        .catch((thrown) => {
          if (toTrilogError(thrown).code !== "no_such_broker") throw thrown;
        });
    }
    if (this.deployment.options.isUpgraded) {
      await this.environment.untilDone(() => this.raiseLevel());
    }
  }

  /** Asks for the next level; whether the cluster has the highest then. */
  async raiseLevel(): Promise<boolean> {
    const request = { raise: true, deadlineMs: PATIENCE_MS };
    try {
      return (await this.ask(levelMethod, request)).level === HIGHEST_LEVEL;
    } catch (thrown) {
      // Somebody is missing, or no manager answers.
      toTrilogError(thrown);
      return false;
    }
  }

  /** Recovers a partition from what is left of it, however long that takes. */
  recover(lost: PartitionGroup): void {
    const { environment, deployment, reference } = this;
    this.unfinished.push(recoverPartition(environment, deployment, reference, lost));
  }

  /** Puts a manager on a new machine in the place of another one; false: that one is leaving. */
  replaceManager(old: Machine): boolean {
    if (old.part !== "member") return false;
    const { deployment, environment } = this;
    this.unfinished.push(replaceManager(environment, old, deployment.addManager()));
    return true;
  }

  /** Begins to move a partition to the brokers of these names. */
  move(topic: string, partition: number, brokers: readonly string[]): void {
    const request = { requestId: this.newRequestId(), topic, partition, brokers };
    this.ask(movePartitionMethod, request).catch(toTrilogError);
  }

  private async carryOut(fault: OperatorFault): Promise<void> {
    const { brokers, options: { topics } } = this.deployment;
    const requestId = this.newRequestId();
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
        await sleep(this.environment.clock, fault.forMs);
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
        await sleep(this.environment.clock, fault.forMs);
        await this.ask(deleteTopicMethod, { requestId: this.newRequestId(), name });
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
      await sleep(this.environment.clock, RETIRE_PAUSE_MS);
      try {
        await this.ask(removeBrokerMethod, { requestId: this.newRequestId(), broker });
      } catch (thrown) {
        if (toTrilogError(thrown).code !== "no_such_broker") continue;
      }
      // Its process hears of it from the managers and ends.
      return;
    }
    await this.drain(broker, false);
  }

  private drain(broker: string, draining: boolean): Promise<unknown> {
    return this.ask(drainBrokerMethod, { requestId: this.newRequestId(), broker, draining });
  }

  private ask<Request, Answer>(method: Method<Request, Answer>, request: Request): Promise<Answer> {
    return this.environment.client.managers.request(method, request, PATIENCE_MS);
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
        await sleep(this.environment.clock, PAUSE_MS);
      }
    }
  }

  private newRequestId(): string {
    return this.environment.client.newRequestId();
  }
}
