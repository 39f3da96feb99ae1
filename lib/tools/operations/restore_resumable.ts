/**
 * Restores a backup into a cluster of feature level 3. The topics stay closed until the last step,
 * and every step is idempotent, so the same command resumes an interrupted restore.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/listed.ts";
import type { Client } from "../../queue/client/client.ts";
import { askHomeOf } from "../../queue/client/homes.ts";
import { deleteWork, workGroups } from "../../queue/client/work_groups.ts";
import * as protocol from "../../queue/protocol/mod.ts";
import type { BackupContext, Position } from "./backup_source.ts";
import { Pipeline } from "./concurrency.ts";
import { nameOf } from "./log_position.ts";
import { type BatchesStep, planRestore, RESTORE_LIMITS, type Step } from "./restore_plan.ts";
import { type BackupSummary, restoreIdOf } from "./restore_summary.ts";

const MANAGER_MS = 30_000;
/** Thousands of new partitions take a minute to start, and so does a user's request quota. */
const PATIENT_MS = 90_000;
const CONCURRENT_STEPS = 16;

/**
 * Throws `topic_exists` if the cluster has topics of a backup, other than the `own` ones.
 * `closed` has the topics of all unfinished restores.
 */
export async function refuseExisting(
  client: Client,
  { topics }: BackupSummary,
  own: ReadonlySet<string> = new Set(),
  closed: ReadonlySet<string> = new Set(),
): Promise<void> {
  const present = new Set((await client.refresh()).topics.map((topic) => topic.name));
  const both = topics.map(({ topic }) => topic).filter((one) => present.has(one) && !own.has(one));
  if (both.length === 0) return;
  const advice = both.some((topic) => closed.has(topic))
    ? ", from an unfinished restore of another file. Resume that one, or delete it with --abandon"
    : "";
  const reason = `the cluster has ${listed(both)} already${advice}`;
  throw new TrilogError("topic_exists", `Cannot restore: ${reason}`);
}

export class ResumableRestore {
  private readonly restoreId: string;
  /** By `TOPIC/PARTITION`: the end offset that its leader last reported. */
  private readonly ends = new Map<string, number>();

  constructor(
    private readonly client: Client,
    private readonly summary: BackupSummary,
    private readonly progress: BackupContext["progress"],
    private readonly sizes = RESTORE_LIMITS,
  ) {
    this.restoreId = restoreIdOf(summary.cluster);
  }

  /** Resolves when the topics are open and the users are added. */
  async run(): Promise<void> {
    const { client, summary } = this;
    const all = await restoredTopics(client);
    const own = all.filter(({ restoreId }) => restoreId === this.restoreId);
    const closed = closedAmong(own);
    // An earlier run has finished, and none of its topics was deleted since.
    if (own.length > 0 && own.length - closed.size === summary.topics.length) return;
    await refuseExisting(client, summary, closed, closedAmong(all));
    if (summary.topics.length + summary.users.length + summary.workGroups === 0) return;
    let isStarted = own.length > 0;
    try {
      const pipeline = new Pipeline(CONCURRENT_STEPS);
      let kind: Step["kind"] | null = null;
      for (const step of planRestore(summary, this.sizes)) {
        if (step.kind !== kind) {
          await pipeline.drain();
          await this.prepareFor(step);
        }
        kind = step.kind;
        await pipeline.add(keyOf(step), async () => {
          await this.send(step);
          isStarted = true;
        });
      }
      await pipeline.drain();
    } catch (thrown) {
      throw isStarted ? withAdvice(toTrilogError(thrown)) : thrown;
    }
  }

  /**
   * Makes the cluster forget the restore; until then a repeated command reports success. It may
   * fail without harm, for example because the restored users now require a login.
   */
  async forget(): Promise<void> {
    const { client, restoreId } = this;
    await client.managers.request(protocol.endRestoreMethod, { restoreId }, MANAGER_MS)
      .catch(() => {});
  }

  private async prepareFor({ kind }: Step): Promise<void> {
    if (kind !== "batches" && kind !== "jobs" && kind !== "positions") return;
    const topics = this.summary.topics.slice(0, 1).map(({ topic }) => topic);
    await this.client.managers.request(protocol.openHomesMethod, { topics }, MANAGER_MS);
    await this.client.refresh(MANAGER_MS);
  }

  private send(step: Step): Promise<unknown> {
    const { client } = this;
    switch (step.kind) {
      case "topic":
        return client.managers.request(protocol.createClosedTopicMethod, step.request, MANAGER_MS);
      case "batches":
        return this.sendBatches(step);
      case "jobs": {
        const { request } = step;
        return askHomeOf(client, request.group, protocol.restoreJobsMethod, request, PATIENT_MS);
      }
      case "positions":
        return this.sendPositions(step.positions);
      case "users":
        return client.managers.request(protocol.stageUsersMethod, step.request, MANAGER_MS);
      case "open":
        if (step.request.topics + step.request.users === 0) return Promise.resolve();
        return client.managers.request(protocol.openRestoreMethod, step.request, MANAGER_MS);
    }
  }

  private async sendBatches(step: BatchesStep): Promise<void> {
    const { topic, partition, request } = step;
    if (request.endOffset > (this.ends.get(nameOf(step)) ?? 0)) {
      const method = protocol.restoreBatchesMethod;
      const { endOffset } = await this.client
        .partitionRequest(topic, partition, method, request, { deadlineMs: PATIENT_MS });
      this.ends.set(nameOf(step), endOffset);
    }
    this.progress.add(step.messages, step.bytes);
  }

  /** The offsets of one group in one topic. Leader epochs of the old cluster mean nothing here. */
  private async sendPositions(positions: readonly Position[]): Promise<void> {
    const { client } = this;
    const [{ group, topic }] = positions;
    const bounds = { deadlineMs: PATIENT_MS, group };
    try {
      const request = { requestId: client.newRequestId(), group, topic };
      const reserved = await client.managers
        .request(protocol.reserveGenerationMethod, request, PATIENT_MS);
      await Promise.all(positions.map(({ partition, offset, metadata }) => {
        const kept = { ...reserved, group, offset, metadata, member: "", leaderEpoch: null };
        return client.partitionRequest(topic, partition, protocol.keepOffsetMethod, kept, bounds);
      }));
    } catch (thrown) {
      const { code } = toTrilogError(thrown);
      if (code !== "group_not_empty" && code !== "fenced") throw thrown;
      const reason = "it has members, which would not see the restored offsets. Stop them";
      throw new TrilogError(code, `Cannot restore the offsets of group ${group}: ${reason}`);
    }
  }
}

/**
 * Deletes the closed topics of an unfinished restore, its staged users, and the groups that know
 * no other topics. Returns the names of the topics.
 */
export async function abandonRestore(client: Client, restoreId: string): Promise<string[]> {
  const own = (await restoredTopics(client)).filter((one) => one.restoreId === restoreId);
  if (own.some(({ isOpen }) => isOpen)) {
    const reason = "it has finished, and its topics are open; `trilog topic delete` deletes them";
    throw new TrilogError("invalid_argument", `Cannot abandon the restore: ${reason}`);
  }
  const names = new Set(own.map(({ topic }) => topic));
  const isOwn = ({ topics }: { readonly topics: readonly string[] }) =>
    topics.length > 0 && topics.every((topic) => names.has(topic));
  if (names.size > 0) {
    for (const { group } of (await workGroups(client)).filter(isOwn)) {
      await unlessInUse(deleteWork(client, group));
    }
    const request = { consistency: "linearizable" } as const;
    const { groups } = await client.groups.request(protocol.listGroupsMethod, request, MANAGER_MS);
    for (const { name: group } of groups.filter(isOwn)) {
      const deletion = { requestId: client.newRequestId(), group };
      await unlessInUse(client.managers.request(protocol.deleteGroupMethod, deletion, PATIENT_MS));
    }
  }
  await client.managers.request(protocol.endRestoreMethod, { restoreId }, MANAGER_MS);
  return [...names];
}

async function unlessInUse(deletion: Promise<unknown>): Promise<void> {
  await deletion.catch((thrown) => {
    if (!["group_not_empty", "no_such_group"].includes(toTrilogError(thrown).code)) throw thrown;
  });
}

async function restoredTopics({ managers }: Client): Promise<readonly protocol.RestoredTopic[]> {
  return (await managers.request(protocol.restoredTopicsMethod, {}, MANAGER_MS)).topics;
}

function closedAmong(topics: readonly protocol.RestoredTopic[]): Set<string> {
  return new Set(topics.filter(({ isOpen }) => !isOpen).map(({ topic }) => topic));
}

/** Steps with the same key must reach the cluster in order. */
function keyOf(step: Step): string {
  if (step.kind === "batches") return nameOf(step);
  if (step.kind === "jobs") return step.request.group;
  return step.kind === "positions" ? step.positions[0].group : step.kind;
}

function withAdvice({ code, message, retryable }: TrilogError): TrilogError {
  const advice = "The topics stay closed until the restore has finished: the same command " +
    "resumes it, and --abandon deletes it";
  return new TrilogError(code, `${message}. ${advice}`, { retryable });
}
