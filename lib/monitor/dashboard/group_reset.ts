/** A reset from the dashboard is planned once, and the preview and the run both use that plan. */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { refusal } from "../../base/refusals/refusal.ts";
import { argumentWord, flagWord } from "../../base/text/shell_words.ts";
import { counted } from "../../base/text/units.ts";
import {
  groupProgress,
  type PartitionOffset,
  resetTargets,
  setCommittedOffsets,
} from "../../client/consumer/group_offsets.ts";
import { type DescribedWork, describeWork, resetWork } from "../../client/jobs/work_groups.ts";
import type { Exchange } from "../../gateways/http/exchange.ts";
import { principalName } from "../../protocol/access/access.ts";
import { delegatedPartitions } from "../../protocol/access/delegation.ts";
import { displayGroupName } from "../../protocol/groups/group_names.ts";
import { describeGroupMethod } from "../../protocol/mod.ts";
import type { Operation, OperationContext } from "./operation.ts";

interface Reset {
  readonly group: string;
  readonly topic: string;
  readonly to: "earliest" | "latest";
  readonly targets: readonly PartitionOffset[];
}

type Plan = Pick<Operation, "preview" | "run">;

export async function planGroupReset(context: OperationContext): Promise<Operation> {
  const { client, parameters } = context;
  const [group, topic, to] = ["group", "topic", "to"].map((name) => parameters.text(name));
  if (to !== "earliest" && to !== "latest") {
    throw invalid(group, "the parameter 'to' must be earliest or latest");
  }
  const work = await describeWork(partitionsOf(context), group);
  const current = await resetTargets(
    client,
    topic,
    null,
    { kind: to },
    () => Promise.resolve(new Map()),
  );
  // Messages that have arrived since the preview are not skipped.
  const seen = to === "latest"
    ? parameters.optionalText("ends")?.split(",").map(Number)
    : undefined;
  if (seen !== undefined && !seen.every((end) => Number.isSafeInteger(end) && end >= 0)) {
    throw invalid(group, "the parameter 'ends' must list offsets");
  }
  const targets = current.slice(0, seen?.length).map(({ partition, offset }) => ({
    partition,
    offset: Math.min(offset, seen?.[partition] ?? offset),
  }));
  const reset = { group, topic, to, targets } as const;
  return {
    command: `trilog group reset ${argumentWord(displayGroupName(group))} ` +
      `${flagWord("topic", topic)} --to ${to}`,
    pinned: { ends: targets.map(({ offset }) => offset).join() },
    ...work === null ? consumerReset(context, reset) : await workReset(context, reset, work),
  };
}

function consumerReset(context: OperationContext, { group, topic, to, targets }: Reset): Plan {
  const { client, managers, remainingMs } = context;
  const name = displayGroupName(group);
  const preview = async () => {
    requireConsume(context, group, [topic]);
    const description = await managers.request(describeGroupMethod, { group }, remainingMs());
    requireConsume(context, group, description.group.topics);
    const count = description.members.length;
    if (count > 0) {
      throw refusal("group_has_members", { action: "reset_group", subject: name, count });
    }
    const progress = (await groupProgress(client, description)).filter((one) =>
      one.topic === topic
    );
    if (progress.length === 0) throw invalid(group, `it does not read ${topic}`);
    const lag = progress.reduce((sum, one) => sum + one.lag, 0);
    return to === "latest"
      ? `Group ${name} skips the ${counted(lag, "message")} of ${topic} that it has not consumed.`
      : `Group ${name} reads all retained messages of ${topic} again. It is ` +
        `${counted(lag, "message")} behind now.`;
  };
  return {
    preview,
    run: () =>
      audited(context, { group, topic }, async () => {
        // The first step would create a group that does not exist, or add the topic to it.
        await preview();
        await setCommittedOffsets(client, group, topic, targets, managersForReset(context));
        return `Group ${name} was reset in ${counted(targets.length, "partition")}`;
      }),
  };
}

async function workReset(
  context: OperationContext,
  reset: Reset,
  work: DescribedWork,
): Promise<Plan> {
  const { group, topic, to, targets } = reset;
  const lanes = work.lanes.filter((lane) => lane.topic === topic);
  if (lanes.length === 0) throw invalid(group, `it does not read ${topic}`);
  const { partitions } = await context.client.topic(topic);
  const partitionRefs = targets.map((target) => ({
    ...target,
    topic,
    raftGroupId: partitions[target.partition].raftGroupId,
  }));
  return {
    preview() {
      requireConsume(context, group, work.lanes.map((lane) => lane.topic));
      if (work.workers.length > 0) {
        const reason = `it has ${counted(work.workers.length, "worker")}. Stop its workers first`;
        throw new TrilogError("group_not_empty", `Cannot reset group ${group}: ${reason}`);
      }
      const sum = (field: "open" | "dead") => lanes.reduce((total, lane) => total + lane[field], 0);
      return to === "latest"
        ? `${group} drops ${counted(sum("open"), "unfinished job")} and ` +
          `${counted(sum("dead"), "dead job")}. This cannot be undone.`
        : `${group} runs every job that ${topic} still stores again, including finished ones.`;
    },
    run: () =>
      audited(context, reset, async () => {
        await context.received.admitChange();
        await resetWork(partitionsOf(context), group, partitionRefs);
        return `Group ${group} was reset in ${counted(targets.length, "partition")}`;
      }),
  };
}

function partitionsOf({ client, principal, from }: OperationContext) {
  return delegatedPartitions(client, principal, from);
}

function requireConsume({ may }: OperationContext, group: string, topics: readonly string[]): void {
  const missing = topics.find((topic) => !may("consume", topic));
  if (missing === undefined) return;
  const reason = `the user lacks the consume permission for ${missing}`;
  throw new TrilogError(
    "not_authorized",
    `Cannot reset group ${displayGroupName(group)}: ${reason}`,
  );
}

function invalid(group: string, reason: string): TrilogError {
  return new TrilogError(
    "invalid_argument",
    `Cannot reset group ${displayGroupName(group)}: ${reason}`,
  );
}

/** Runs a reset, and records how it has ended. */
async function audited(
  { audit, principal, from }: OperationContext,
  { group, topic }: Pick<Reset, "group" | "topic">,
  run: () => Promise<string>,
): Promise<string> {
  const act = `reset group ${group} in topic ${topic}`;
  const entry = { who: principalName(principal), from, act };
  const message = await run().catch(async (thrown) => {
    await audit({ ...entry, outcome: toTrilogError(thrown).code });
    throw thrown;
  });
  await audit({ ...entry, outcome: "done" });
  return message;
}

/**
 * A reset reserves a generation with the method that commits use, which is not administrative. All
 * copies get the same generation, so a later reset or a new member fences them.
 */
function managersForReset(
  { managers, received, requestId }: OperationContext,
): Exchange["managers"] {
  return {
    async request(method, request, deadlineMs) {
      await received.admitChange();
      return await managers.request(method, { ...request, requestId }, deadlineMs);
    },
  };
}
