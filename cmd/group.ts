/** `trilog group`: list, describe, reset and delete consumer groups. */

import { TrilogError } from "../lib/base/errors.ts";
import { systemClock } from "../lib/base/system_clock.ts";
import { queueFlags } from "../lib/tools/cli/common_flags.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";
import { tableLines } from "../lib/tools/cli/table.ts";
import { counted, groupedNumber, roundedDuration } from "../lib/tools/cli/units.ts";
import {
  type GroupPosition,
  groupPositions,
  resetGroup,
  type ResetTarget,
} from "../lib/queue/client/group_offsets.ts";
import {
  deleteWork,
  describeWork,
  oldestAtMs,
  resetWorkTo,
  resolveDead,
  saveWork,
  workGroups,
} from "../lib/queue/client/work_groups.ts";
import {
  deleteGroupMethod,
  describeGroupMethod,
  type GroupDescription,
  listGroupsMethod,
  noSuchWork,
} from "../lib/queue/protocol/mod.ts";
import { shownGroupName, storedGroupName } from "../lib/queue/protocol/group_names.ts";
import { lossText } from "../lib/tools/operations/lost_messages.ts";
import { parsePosition } from "../lib/tools/operations/log_position.ts";
import { newRequestId } from "../lib/tools/operations/managers_client.ts";
import { withClient } from "../lib/tools/operations/queue_client.ts";
import { deadLines, workLines } from "./work/description.ts";

const groupName = { group: { help: "the consumer group", completion: "group" } } as const;
const right = (title: string) => ({ title, align: "right" }) as const;

const list = defineCommand({
  name: "list",
  summary: "list the consumer groups, and the work groups",
  examples: ["trilog group list", "trilog group list --json"],
  flags: queueFlags,
  run: ({ flags, json, terminal }) =>
    withClient(flags, async (client) => {
      const request = { consistency: "linearizable" } as const;
      const consuming = client.managers.request(listGroupsMethod, request, REQUEST_MS);
      const working = (await workGroups(client)).map(({ group: name, workers, ...group }) => ({
        name,
        state: "work",
        members: workers,
        ...group,
      }));
      const groups = [...(await consuming).groups, ...working];
      if (json) {
        for (const { name, ...group } of groups) {
          await terminal.print(JSON.stringify({ group: shownGroupName(name), ...group }));
        }
        return 0;
      }
      const columns = ["GROUP", "STATE", right("MEMBERS"), right("PARTITIONS"), "TOPICS"];
      const rows = groups.map(({ name, state, members, partitions, topics }) => [
        shownGroupName(name),
        state,
        members,
        partitions,
        topics.join(" ") || "-",
      ]);
      for (const line of tableLines(columns, rows)) await terminal.print(line);
      return 0;
    }),
});

const describe = defineCommand({
  name: "describe",
  summary: "show a group's members and its position in each partition",
  details: "The lag of a partition is the number of its messages that the group has not committed.",
  examples: ["trilog group describe billing", "trilog group describe billing --json"],
  positionals: groupName,
  flags: queueFlags,
  run: ({ flags, args, json, terminal }) =>
    withClient(flags, async (client) => {
      const work = await describeWork(client, args.group);
      if (work !== null) {
        const oldest = await oldestAtMs(client, work);
        const ageMs = oldest === null ? null : Math.max(0, systemClock.wallMs() - oldest);
        const lines = json
          ? [JSON.stringify({ ...work, oldestAtMs: oldest })]
          : workLines(work, ageMs);
        for (const line of lines) await terminal.print(line);
        return 0;
      }
      const description = await client.managers.request(
        describeGroupMethod,
        { group: storedName(args.group) },
        REQUEST_MS,
      );
      const positions = await groupPositions(client, description);
      if (json) {
        const { group: { name: _, ...summary }, members } = description;
        await terminal.print(
          JSON.stringify({
            group: args.group,
            ...summary,
            members,
            partitions: positions,
          }),
        );
        return 0;
      }
      for (const line of describeLines(description, positions)) await terminal.print(line);
      return 0;
    }),
});

const reset = defineCommand({
  name: "reset",
  summary: "have a group continue at another offset",
  details:
    "Refused while the group has members. To a time: to the first message at or after it by the\n" +
    "producers' clocks, or to the end. --to -5 has it repeat the last five messages of each\n" +
    "partition, --by -5 the five before its position.",
  examples: [
    "trilog group reset billing --topic orders --to earliest",
    "trilog group reset billing --topic orders --partition 3 --to 4711",
    "trilog group reset billing --topic orders --by -5",
    "trilog group reset billing --topic orders --to 2030-01-31T12:00:00Z",
  ],
  positionals: groupName,
  flags: {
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
  },
  run: ({ flags, args: { group }, json, terminal }) => {
    const to = targetOf(flags);
    return withClient(flags, async (client) => {
      const { topic, partition = null } = flags;
      const work = await describeWork(client, group);
      const partitions = work === null
        ? await resetGroup(client, storedName(group), topic, to, { partition })
        : await resetWorkTo(client, work, topic, to, partition);
      if (json) {
        await terminal.print(JSON.stringify({ group, topic: flags.topic, partitions }));
        return 0;
      }
      for (const { partition, offset } of partitions) {
        await terminal.print(
          `group ${group} goes on in ${flags.topic}/${partition} at offset ${offset}`,
        );
      }
      return 0;
    });
  },
});

const remove = defineCommand({
  name: "delete",
  summary: "delete a group and how far it has come in all partitions",
  details: "Refused while it has members or workers. A group of that name that is made later\n" +
    "begins like any new one.",
  examples: ["trilog group delete billing", "trilog group delete billing --json"],
  positionals: groupName,
  flags: queueFlags,
  run: ({ flags, args: { group }, json, terminal }) =>
    withClient(flags, async (client) => {
      if (!await deleteWork(client, group)) {
        const request = { requestId: newRequestId(), group: storedName(group) };
        await client.managers.request(deleteGroupMethod, request, REQUEST_MS);
      }
      await terminal.print(json ? JSON.stringify({ group }) : `deleted group ${group}`);
      return 0;
    }),
});

const dead = defineCommand({
  name: "dead",
  summary: "list the dead jobs of a work group, have them tried again, or finish them",
  details:
    "Jobs are dead after their last retry, or when a worker gave them up. Where the group has\n" +
    "a topic for dead letters, their copies are there, and they are finished by themselves.",
  examples: [
    "trilog group dead mail",
    "trilog group dead mail --revive",
    "trilog group dead mail --drop",
  ],
  positionals: groupName,
  flags: {
    revive: { type: "boolean", help: "they wait again, with all their retries" },
    drop: { type: "boolean", help: "they count as finished" },
    ...queueFlags,
  },
  run: ({ flags, args: { group }, json, terminal }) => {
    if (flags.revive && flags.drop) {
      throw new TrilogError("usage", "Cannot resolve dead jobs: give either --revive or --drop");
    }
    return withClient(flags, async (client) => {
      if (!flags.revive && !flags.drop) {
        const work = await saveWork(client, group);
        if (work === null) throw noSuchWork(group);
        for (const line of deadLines(work, json)) await terminal.print(line);
        return 0;
      }
      const jobs = await resolveDead(client, group, flags.revive ? "revive" : "drop");
      if (jobs === null) throw noSuchWork(group);
      const done = flags.revive ? "waiting again" : "finished";
      await terminal.print(
        json ? JSON.stringify({ group, jobs }) : `${counted(jobs, "job")} ${done}`,
      );
      return 0;
    });
  },
});

export const command = defineCommand({
  name: "group",
  summary: "list, describe, reset and delete consumer groups",
  examples: ["trilog group list", "trilog group describe billing"],
  subcommands: [list, describe, reset, remove, dead],
});

/** Kafka's groups may have any name; one that no group can have is refused by the managers. */
function storedName(group: string): string {
  return storedGroupName(group) ?? group;
}

/** Time for a request that a person waits for, in milliseconds. */
const REQUEST_MS = 5_000;

function targetOf(
  { to, by }: Record<"to", string | undefined> & Record<"by", number | undefined>,
): ResetTarget {
  if ((to === undefined) === (by === undefined)) {
    throw new TrilogError("usage", "Cannot reset: give either --to or --by");
  }
  if (by !== undefined) return { kind: "moved", by };
  const position = parsePosition(to!);
  if (position !== null) return position;
  throw new TrilogError(
    "usage",
    `Cannot reset to ${JSON.stringify(to)}: expected earliest, latest, an offset, -N or a time`,
  );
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
  const lines = [
    `group ${shownGroupName(group.name)} is ${group.state}: ${
      counted(members.length, "member")
    }, ` +
    `${counted(lag, "message")} behind, ${STRATEGIES[group.strategy]}`,
  ];
  if (members.length > 0) lines.push("", ...memberLines(members, positions));
  if (positions.length > 0) lines.push("", ...positionLines(positions));
  const notes = positions.flatMap((position) => missedLines(group.name, position));
  if (notes.length > 0) lines.push("", ...notes);
  return lines;
}

/** What the lag does not show. */
function missedLines(
  group: string,
  { topic, partition, beyondEnd, lost }: GroupPosition,
): string[] {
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
      lastHeardMs === null ? "-" : `${roundedDuration(lastHeardMs)} ago`,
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
