/**
 * This module simulates an operator at a command line. Every command is one request to the
 * managers, which is retried for a few seconds, as `trilog` does, and then abandoned. The cluster
 * completes accepted requests on its own.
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
import {
  changeManagersMethod,
  MANAGER_LIST_PROPAGATION_MS,
} from "../../../queue/manager/change_managers.ts";
import { raftGroupName } from "../../../queue/broker/replica_manifest.ts";
import { canElect } from "../../../queue/metadata/survivors.ts";
import { survivorsOf } from "../../../monitor/explain/stuck.ts";

/** The settings of a compacted topic. The short lag makes compaction run frequently. */
const COMPACTED = [
  { name: "cleanup.policy", value: "compact" },
  { name: "max.compaction.lag.ms", value: "1000" },
];
/** The time that the operator waits for a response. */
const REQUEST_TIMEOUT_MS = 5_000;
const RETRY_DELAY_MS = 200;
/** The maximum number of partitions to which a topic grows. */
const MAX_PARTITIONS = 6;
/** The number of attempts to remove a drained broker, which succeeds once the broker is empty. */
const RETIRE_ATTEMPTS = 30;
const RETIRE_DELAY_MS = 1_000;
/** The timeout for a broker to report the state of its replica of a partition. */
const REPLICA_QUERY_TIMEOUT_MS = 3_000;
/**
 * The timeout for a change of managers. `RESPONSE_MARGIN_MS` is the additional time for the response to arrive.
 */
const MANAGER_CHANGE_TIMEOUT_MS = 2_000;
const RESPONSE_MARGIN_MS = 1_000;
const LINEARIZABLE = { consistency: "linearizable" } as const;

export class Operator extends ClientProcess {
  private shortTopics = 0;
  /**
   * The operations that must finish before the final audit, such as recoveries of partitions and
   * replacements of managers.
   */
  private readonly unfinished: Promise<void>[] = [];

  /** Sends the requests of a fault without waiting for the responses. */
  request(fault: OperatorFault): void {
    const execution = this.execute(fault).catch(() => {});
    // No topic may be deleted while the final audit reads the deployment.
    if (fault.kind === "short_topic") this.unfinished.push(execution);
  }

  /** Creates topics, and retries until it succeeds. */
  async createTopics(topics: readonly TopicPlan[]): Promise<void> {
    for (const { name, partitions, retentionBytes, isCompacted } of topics) {
      const requestId = this.client.newRequestId();
      const settings = { retentionBytes, retentionMs: 0 };
      const topic = { requestId, name, partitions, settings };
      if (!isCompacted) await this.requestWithRetries(createTopicMethod, topic);
      else {await this.requestWithRetries(createConfiguredTopicMethod, {
          ...topic,
          options: COMPACTED,
        });}
    }
  }

  /**
   * Waits for the unfinished operations and cancels every drain, so that the deployment can
   * stabilise.
   */
  async finish(): Promise<void> {
    await Promise.all(this.unfinished);
    for (const { name: broker, lifecycle } of this.deployment.brokers) {
      if (lifecycle === "spare" || lifecycle === "gone") continue;
      const requestId = this.client.newRequestId();
      await this.requestWithRetries(drainBrokerMethod, { requestId, broker, draining: false })
        .catch((thrown) => {
          if (toTrilogError(thrown).code !== "no_such_broker") throw thrown;
        });
    }
    if (this.deployment.options.isUpgraded) {
      await this.untilDone(() => this.raiseLevel());
    }
  }

  /**
   * Requests the next feature level, and resolves with whether the cluster then has the highest
   * one.
   */
  raiseLevel(): Promise<boolean> {
    // The request fails if a server is down or no manager responds.
    return this.requestManagers(levelMethod, { raise: true, deadlineMs: REQUEST_TIMEOUT_MS })
      .then(({ level }) => level === this.deployment.options.newLevel, () => false);
  }

  /** Recovers a partition from its remaining replicas, and retries until it succeeds. */
  recover(lost: PartitionGroup): void {
    // A refusal may be temporary, because the managers may still consider the lost replicas intact.
    this.unfinished.push(this.untilDone(() => this.tryRecovery(lost)));
  }

  /**
   * Replaces a manager with one on a new machine. Returns false if that manager is already leaving.
   */
  replaceManager(old: Machine): boolean {
    if (old.lifecycle !== "member") return false;
    this.unfinished.push(this.replace(old, this.deployment.addManager()));
    return true;
  }

  /** Starts moving a partition to the named brokers. */
  move(topic: string, partition: number, brokers: readonly string[]): void {
    const request = { requestId: this.client.newRequestId(), topic, partition, brokers };
    this.requestManagers(movePartitionMethod, request).catch(() => {});
  }

  private async execute(fault: OperatorFault): Promise<void> {
    const { brokers, options: { topics } } = this.deployment;
    const requestId = this.client.newRequestId();
    switch (fault.kind) {
      case "move": {
        const plan = topics[fault.topic % topics.length];
        const names = fault.brokers.map((number) => brokers[number].name);
        const partition = fault.partition % plan.partitions;
        const request = { requestId, topic: plan.name, partition, brokers: names };
        await this.requestManagers(movePartitionMethod, request);
        return;
      }
      case "drain": {
        const broker = brokers[fault.broker].name;
        await this.requestManagers(drainBrokerMethod, { requestId, broker, draining: true });
        await sleep(this.clock, fault.forMs);
        await this.drain(broker, false);
        return;
      }
      case "rebalance":
        await this.requestManagers(rebalanceMethod, null);
        return;
      case "alter": {
        const { name } = topics[fault.topic % topics.length];
        const { retentionBytes } = fault;
        const request = { requestId, name, partitions: null, retentionBytes, retentionMs: null };
        await this.requestManagers(alterTopicMethod, request);
        return;
      }
      case "grow": {
        const { name } = fault.topic === "letters"
          ? DEAD_LETTERS
          : topics[fault.topic % topics.length];
        const count = this.deployment.metadata?.topics.get(name)?.partitions.length ?? 0;
        if (count === 0 || count >= MAX_PARTITIONS) return;
        const request = { requestId, name, retentionBytes: null, retentionMs: null };
        await this.requestManagers(alterTopicMethod, { ...request, partitions: count + 1 });
        return;
      }
      case "short_topic": {
        const name = `short${this.shortTopics += 1}`;
        const settings = { retentionBytes: 0, retentionMs: 0 };
        await this.requestManagers(createTopicMethod, { requestId, name, partitions: 2, settings });
        await sleep(this.clock, fault.forMs);
        await this.requestManagers(deleteTopicMethod, {
          requestId: this.client.newRequestId(),
          name,
        });
        return;
      }
      case "retire":
        await this.retire(brokers[fault.broker]);
        return;
    }
  }

  /** Drains a broker, and removes it if it becomes empty in time. */
  private async retire(machine: Machine): Promise<void> {
    if (machine.lifecycle !== "member") return;
    const broker = machine.name;
    await this.drain(broker, true);
    machine.lifecycle = "leaving";
    for (let attempt = 0; attempt < RETIRE_ATTEMPTS; attempt += 1) {
      await sleep(this.clock, RETIRE_DELAY_MS);
      try {
        await this.requestManagers(removeBrokerMethod, {
          requestId: this.client.newRequestId(),
          broker,
        });
      } catch (thrown) {
        if (toTrilogError(thrown).code !== "no_such_broker") continue;
      }
      // The broker's process exits when the managers notify it of the removal.
      return;
    }
    await this.drain(broker, false);
  }

  /**
   * Attempts a recovery as `trilog cluster recover` does. Resolves with whether the partition was
   * recovered or needs no recovery.
   */
  private async tryRecovery({ topic, partition, group }: PartitionGroup): Promise<boolean> {
    const { client, deployment } = this;
    const { partitions, brokers } = await this.requestManagers(clusterStatusMethod, LINEARIZABLE);
    const found = partitions.find((one) => one.topic === topic && one.partition === partition);
    if (found === undefined || raftGroupName(found) !== group) return true;
    const survivors = await survivorsOf(
      found,
      brokers,
      client.askServer.bind(client),
      REPLICA_QUERY_TIMEOUT_MS,
    );
    // A leader may still be elected. Raft messages that the lost replicas sent earlier may still
    // arrive, in which case the next attempt sees a different state.
    if (canElect(survivors)) return deployment.leader(group) !== null;
    if (survivors.length === 0) return false;
    const [{ endOffset, replicaId: survivor, quorums }] = survivors;
    // Messages beyond the end offset of the surviving replica may be lost, even if the response to
    // the request never arrives.
    const recoveryDeadlineMs = deployment.scheduler.nowMs + REQUEST_TIMEOUT_MS;
    deployment.reference.recordRecovery(topic, partition, endOffset, recoveryDeadlineMs);
    const highestEndOffset = Math.max(found.endOffset, ...survivors.map((one) => one.endOffset));
    const target = { requestId: client.newRequestId(), topic, partition, epoch: found.epoch };
    const from = { survivor, endOffset: nextEpochOffset(endOffset, highestEndOffset), quorums };
    await this.requestManagers(recoverPartitionMethod, { ...target, ...from });
    return true;
  }

  /**
   * Replaces a manager as `trilog cluster replace-manager` does. Resolves when `newManager` is a
   * voter and `old` is removed.
   */
  private async replace(old: Machine, newManager: Machine): Promise<void> {
    const { name, address } = newManager;
    const replacement = { action: "replace", name, address, replaces: old.name } as const;
    await this.untilDone(async () => {
      const state = await this.changeManagers(replacement);
      if (state === "voter") return true;
      // A retry is refused if the old manager has lost its disk meanwhile, although the new one is
      // already a voter.
      const role = await this.roleOf(name);
      if (role === "leader" || role === "follower") return true;
      if (state !== null && newManager.lifecycle === "spare") {
        newManager.lifecycle = "member";
        newManager.start();
      }
      return false;
    });
    await sleep(this.clock, MANAGER_LIST_PROPAGATION_MS);
    old.lifecycle = "leaving";
    const removal = { action: "remove", name: old.name, address: null, replaces: null } as const;
    await this.untilDone(async () =>
      await this.changeManagers(removal) === "removed" ||
      await this.roleOf(old.name) === "none"
    );
    old.lifecycle = "gone";
    if (old.running) old.stop("kill");
  }

  /**
   * Requests a change of managers. Resolves with null if the change is in progress, could not
   * begin, or was refused; the caller then queries the actual state.
   */
  private changeManagers(memberChange: MemberChange): Promise<MemberState | null> {
    const request = {
      requestId: `${memberChange.action}-${memberChange.name}`,
      ...memberChange,
      deadlineMs: MANAGER_CHANGE_TIMEOUT_MS,
    };
    const timeoutMs = MANAGER_CHANGE_TIMEOUT_MS + RESPONSE_MARGIN_MS;
    return this.client.managers.request(changeManagersMethod, request, timeoutMs, timeoutMs)
      .catch(() => null);
  }

  /**
   * Resolves with the current role of a manager, with `none` if no manager has that name, or with
   * null if the request failed.
   */
  private roleOf(name: string): Promise<string | null> {
    const { managers } = this.client;
    return managers.request(clusterStatusMethod, LINEARIZABLE, MANAGER_CHANGE_TIMEOUT_MS).then(
      (status) => {
        managers.update(status.managers);
        return status.managers.find(({ id }) => id === name)?.role ?? "none";
      },
      () => null,
    );
  }

  private drain(broker: string, draining: boolean): Promise<unknown> {
    return this.requestManagers(drainBrokerMethod, {
      requestId: this.client.newRequestId(),
      broker,
      draining,
    });
  }

  private requestManagers<Request, Reply>(
    method: Method<Request, Reply>,
    request: Request,
  ): Promise<Reply> {
    return this.client.managers.request(method, request, REQUEST_TIMEOUT_MS);
  }

  /** Retries a request until it succeeds or fails with an error that is not retryable. */
  private async requestWithRetries<Request, Reply>(
    method: Method<Request, Reply>,
    request: Request,
  ): Promise<void> {
    for (;;) {
      try {
        await this.requestManagers(method, request);
        return;
      } catch (thrown) {
        const error = toTrilogError(thrown);
        if (!error.retryable) throw error;
        await sleep(this.clock, RETRY_DELAY_MS);
      }
    }
  }

  /** Repeats an attempt until it returns true. */
  private async untilDone(attempt: () => Promise<boolean>): Promise<void> {
    for (;;) {
      try {
        if (await attempt()) return;
      } catch {
        // Any failure or refusal may be temporary.
      }
      await sleep(this.clock, RETRY_DELAY_MS);
    }
  }
}
