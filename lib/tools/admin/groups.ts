/** What `trilog group` does with consumer groups and work groups, and how it shows them. */

import { TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/system_clock.ts";
import { REQUEST_MS } from "../../queue/client/client.ts";
import {
  type GroupPosition,
  groupPositions,
  resetGroup,
  type ResetTarget,
} from "../../queue/client/group_offsets.ts";
import {
  deleteWork,
  describeWork,
  oldestAtMs,
  resetWorkTo,
  resolveDead,
  saveWork,
  workGroups,
} from "../../queue/client/work_groups.ts";
import { shownGroupName, storedGroupName } from "../../queue/protocol/group_names.ts";
import {
  deleteGroupMethod,
  describeGroupMethod,
  type GroupDescription,
  listGroupsMethod,
  noSuchWork,
} from "../../queue/protocol/mod.ts";
import type { Invocation, Words } from "../cli/command.ts";
import { type QueueFlags, queueFlags } from "../cli/common_flags.ts";
import type { FlagValues } from "../cli/flags.ts";
import { right, tableLines } from "../cli/table.ts";
import { printLines, printResult, printResults } from "../cli/terminal.ts";
import { counted, groupedNumber, roundedDuration } from "../cli/units.ts";
import { requirePosition } from "../operations/log_position.ts";
import { lossText } from "../operations/reading_progress.ts";
import { newRequestId } from "../operations/managers_client.ts";
import { withClient } from "../operations/queue_client.ts";
import { ago } from "./cluster_view.ts";
import { deadLines, workLines } from "./work_view.ts";

export function listGroups({ flags, ...output }: Invocation<QueueFlags>): Promise<number> {
  return withClient(flags, async (client) => {
    const request = { consistency: "linearizable" } as const;
    const consuming = client.managers.request(listGroupsMethod, request, REQUEST_MS);
    const working = (await workGroups(client)).map(({ group: name, workers, ...group }) => ({
      name,
      state: "work",
      members: workers,
      ...group,
    }));
    const groups = [...(await consuming).groups, ...working];
    const objects = groups.map(({ name, ...group }) => ({ group: shownGroupName(name), ...group }));
    const columns = ["GROUP", "STATE", right("MEMBERS"), right("PARTITIONS"), "TOPICS"];
    const rows = objects.map(({ group, state, members, partitions, topics }) => {
      return [group, state, members, partitions, topics.join(" ") || "-"];
    });
    await printResults(output, objects, tableLines(columns, rows));
    return 0;
  });
}

export function describeGroup(
  { flags, args, ...output }: Invocation<QueueFlags, Words<"group">>,
): Promise<number> {
  return withClient(flags, async (client) => {
    const work = await describeWork(client, args.group);
    if (work !== null) {
      const oldest = await oldestAtMs(client, work);
      const ageMs = oldest === null ? null : Math.max(0, systemClock.wallMs() - oldest);
      await printResult(output, { ...work, oldestAtMs: oldest }, workLines(work, ageMs));
      return 0;
    }
    const request = { group: storedName(args.group) };
    const description = await client.managers.request(describeGroupMethod, request, REQUEST_MS);
    const positions = await groupPositions(client, description);
    const { group: { name: _, ...summary }, members } = description;
    const object = { group: args.group, ...summary, members, partitions: positions };
    await printResult(output, object, describeLines(description, positions));
    return 0;
  });
}

export const resetFlags = {
  topic: { type: "name", required: true, help: "the topic", completion: "topic" },
  partition: { type: "integer", help: "only this partition" },
  to: {
    type: "string",
    placeholder: "POSITION",
    help: "earliest, latest, an offset, -N for N before the end, or a time (RFC 3339)",
  },
  by: {
    type: "integer",
    min: Number.MIN_SAFE_INTEGER,
    help: "instead of --to: so many messages on from its position, or back",
  },
  ...queueFlags,
} as const;

type ResetOffsetsFlags = FlagValues<typeof resetFlags>;

export function resetOffsets(
  { flags, args: { group }, ...output }: Invocation<ResetOffsetsFlags, Words<"group">>,
): Promise<number> {
  const to = targetOf(flags);
  return withClient(flags, async (client) => {
    const { topic, partition = null } = flags;
    const work = await describeWork(client, group);
    const partitions = work === null
      ? await resetGroup(client, storedName(group), topic, to, { partition })
      : await resetWorkTo(client, work, topic, to, partition);
    const lines = partitions.map(({ partition, offset }) =>
      `group ${group} goes on in ${topic}/${partition} at offset ${offset}`
    );
    await printResult(output, { group, topic, partitions }, lines);
    return 0;
  });
}

export function deleteGroup(
  { flags, args: { group }, ...output }: Invocation<QueueFlags, Words<"group">>,
): Promise<number> {
  return withClient(flags, async (client) => {
    if (!await deleteWork(client, group)) {
      const request = { requestId: newRequestId(), group: storedName(group) };
      await client.managers.request(deleteGroupMethod, request, REQUEST_MS);
    }
    await printResult(output, { group }, `deleted group ${group}`);
    return 0;
  });
}

export const deadFlags = {
  revive: { type: "boolean", help: "they wait again, with all their retries" },
  drop: { type: "boolean", help: "they count as finished" },
  ...queueFlags,
} as const;

export function deadJobs(
  { flags, args: { group }, ...output }: Invocation<FlagValues<typeof deadFlags>, Words<"group">>,
): Promise<number> {
  if (flags.revive && flags.drop) {
    throw new TrilogError("usage", "Cannot resolve dead jobs: give either --revive or --drop");
  }
  return withClient(flags, async (client) => {
    if (!flags.revive && !flags.drop) {
      const work = await saveWork(client, group);
      if (work === null) throw noSuchWork(group);
      await printLines(output.terminal, deadLines(work, output.json));
      return 0;
    }
    const jobs = await resolveDead(client, group, flags.revive ? "revive" : "drop");
    if (jobs === null) throw noSuchWork(group);
    const done = flags.revive ? "waiting again" : "finished";
    await printResult(output, { group, jobs }, `${counted(jobs, "job")} ${done}`);
    return 0;
  });
}

/** Kafka's groups may have any name; one that no group can have is refused by the managers. */
function storedName(group: string): string {
  return storedGroupName(group) ?? group;
}

function targetOf({ to, by }: ResetOffsetsFlags): ResetTarget {
  if ((to === undefined) === (by === undefined)) {
    throw new TrilogError("usage", "Cannot reset: give either --to or --by");
  }
  return by === undefined ? requirePosition("reset to", to!) : { kind: "moved", by };
}

const STRATEGIES: Readonly<Record<GroupDescription["group"]["strategy"], string>> = {
  range: "range",
  round_robin: "round robin",
  kafka: "divided by Kafka clients",
};

function describeLines(
  { group, members }: GroupDescription,
  positions: readonly GroupPosition[],
): string[] {
  const lag = positions.reduce((sum, position) => sum + position.lag, 0);
  const counts = `${counted(members.length, "member")}, ${counted(lag, "message")} behind`;
  const name = shownGroupName(group.name);
  const lines = [`group ${name} is ${group.state}: ${counts}, ${STRATEGIES[group.strategy]}`];
  if (members.length > 0) lines.push("", ...memberLines(members, positions));
  if (positions.length > 0) lines.push("", ...positionLines(positions));
  const notes = positions.flatMap((position) => missedLines(group.name, position));
  if (notes.length > 0) lines.push("", ...notes);
  return lines;
}

/** What the lag does not show. */
function missedLines(group: string, position: GroupPosition): string[] {
  const { topic, partition, beyondEnd, lost } = position;
  const place = `${topic}/${partition}`;
  const lines: string[] = [];
  if (beyondEnd > 0) {
    lines.push(
      `${place}: the group is beyond the end, and skips the next ${counted(beyondEnd, "message")}:`,
      `  trilog group reset ${group} --topic ${topic} --partition ${partition} --to latest`,
    );
  }
  return [...lines, ...lost.map((range) => lossText({ topic, partition, ...range }))];
}

function memberLines(
  members: GroupDescription["members"],
  positions: readonly GroupPosition[],
): string[] {
  return tableLines(
    ["MEMBER", "CLIENT", "HOST", "INSTANCE", right("PARTITIONS"), right("SESSION"), right("HEARD")],
    members.map(({ id, client, host, instance, sessionTimeoutMs, lastHeardMs }) => [
      id,
      client || "-",
      host ?? "-",
      instance ?? "-",
      positions.filter(({ owner }) => owner === id).length,
      roundedDuration(sessionTimeoutMs),
      ago(lastHeardMs),
    ]),
  );
}

function positionLines(positions: readonly GroupPosition[]): string[] {
  return tableLines(
    ["TOPIC", right("PARTITION"), right("COMMITTED"), right("END"), right("LAG"), "MEMBER"],
    positions.map(({ topic, partition, committed, end, lag, owner, target }) => [
      topic,
      partition,
      committed === null ? "-" : groupedNumber(committed),
      groupedNumber(end),
      groupedNumber(lag),
      owner === target ? owner ?? "-" : `${owner} (moving to ${target ?? "no member"})`,
    ]),
  );
}
