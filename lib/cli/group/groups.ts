/**
 * This module implements the subcommands of `trilog group`, for both consumer groups and work
 * groups.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { REQUEST_TIMEOUT_MS } from "../../client/client.ts";
import { deadLetterLagOf } from "../../client/jobs/dead_letters.ts";
import {
  type GroupProgress,
  groupProgress,
  resetGroup,
  type ResetTarget,
} from "../../client/consumer/group_offsets.ts";
import { reportedWarning } from "../../client/jobs/reported_children.ts";
import { staleRetryWarning } from "../../client/jobs/superseded.ts";
import { warningsInQueueTerms } from "../../client/queues/queue_lookup.ts";
import { deleteGroupAlone } from "../../client/queues/queue_deletion.ts";
import {
  describeWork,
  jobCountsOf,
  oldestAtMs,
  resetWorkTo,
  resolveDead,
  saveWork,
  settingsOfWork,
  workGroups,
} from "../../client/jobs/work_groups.ts";
import { withTopicRetention } from "../../client/jobs/group_configuration.ts";
import { TopicAdmin } from "../../client/topic_admin.ts";
import { topicsOfHistory } from "../../protocol/jobs/work_features.ts";
import {
  displayGroupName,
  EMPTY_ID_GROUP,
  storedGroupName,
} from "../../protocol/groups/group_names.ts";
import {
  deleteGroupMethod,
  describeGroupMethod,
  type GroupDescription,
  listGroupsMethod,
  noSuchWorkGroup,
} from "../../protocol/mod.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import { type QueueFlags, queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { right, tableLines } from "../../terminal/table.ts";
import { printError, printLines, printResult, printResults } from "../../terminal/terminal.ts";
import { counted, groupedNumber, roundedDuration } from "../../base/text/units.ts";
import { requirePosition } from "../shared/log_position.ts";
import { lossText } from "../../client/consumer/losses.ts";
import { newRequestId } from "../shared/managers_client.ts";
import { deletionCommand, withClient } from "../shared/queue_client.ts";
import { withQueueClient } from "../shared/queue_refusals.ts";
import { ago } from "../shared/cluster_view.ts";
import { cleanedUpWarning } from "../../client/jobs/cleaned_up_jobs.ts";
import { readVersions } from "../../client/jobs/version_summary.ts";
import { deadLines, jobCountFields, workLines } from "./work_view.ts";
import { argumentWord, flagWord } from "../../base/text/shell_words.ts";
import { isValidName } from "../../base/limits.ts";

export function listGroups({ flags, ...output }: Invocation<QueueFlags>): Promise<number> {
  return withClient(flags, async (client) => {
    const request = { consistency: "linearizable" } as const;
    const [consumerGroups, listedWorkGroups] = await Promise.all([
      client.managers.request(listGroupsMethod, request, REQUEST_TIMEOUT_MS),
      workGroups(client),
    ]);
    const workGroupRows = listedWorkGroups.map(({ group: name, workers, ...group }) => ({
      name,
      state: "work",
      members: workers,
      ...group,
    }));
    const groups = [...consumerGroups.groups, ...workGroupRows];
    const objects = groups.map(({ name, ...group }) => ({
      group: displayGroupName(name),
      ...group,
    }));
    const columns = ["GROUP", "STATE", right("MEMBERS"), right("PARTITIONS"), "TOPICS"];
    const rows = objects.map(({ group, state, members, partitions, topics }) => {
      return [group, state, members, partitions, topics.join(" ") || "-"];
    });
    await printResults(output, objects, tableLines(columns, rows));
    return 0;
  });
}

export function describeGroup(
  { flags, args, ...output }: Invocation<QueueFlags, RequiredArgs<"group">>,
): Promise<number> {
  return withClient(flags, async (client) => {
    // The job counts are requested first, because that request makes the coordinator scan new
    // messages. The description that is requested next then includes those messages.
    const counts = await jobCountsOf(client, workName(args.group));
    const stored = await describeWork(client, workName(args.group));
    if (stored !== null) {
      const workGroup = { ...stored, settings: await withTopicRetention(client, stored.settings) };
      const oldest = await oldestAtMs(client, workGroup);
      const ageMs = oldest === null ? null : Math.max(0, systemClock.wallMs() - oldest);
      const letters = workGroup.settings.deadLetters === null
        ? []
        : await deadLetterLagOf(client, workGroup.group, REQUEST_TIMEOUT_MS);
      const versions = workGroup.settings.steps
        ? await readVersions(client, workGroup.group)
        : null;
      const object = {
        ...workGroup,
        oldestAtMs: oldest,
        unsentDeadLetters: letters,
        ...counts && jobCountFields(workGroup, counts),
        ...versions && { jobVersions: versions },
      };
      const lines = workLines(workGroup, ageMs, counts, letters, versions);
      await printResult(output, object, lines);
      return 0;
    }
    const request = { group: storedName(args.group) };
    const description = await client.managers.request(
      describeGroupMethod,
      request,
      REQUEST_TIMEOUT_MS,
    );
    const committedOffsets = await groupProgress(client, description);
    const { group: { name: _, ...summary }, members } = description;
    const object = { group: args.group, ...summary, members, partitions: committedOffsets };
    await printResult(output, object, describeLines(description, committedOffsets));
    return 0;
  });
}

export const resetFlags = {
  topic: {
    type: "name",
    required: true,
    help: "the topic whose offsets to reset",
    completion: "topic",
  },
  partition: { type: "integer", help: "reset only this partition" },
  to: {
    type: "string",
    placeholder: "POSITION",
    help: `new offset: "earliest", "latest", a number, -N for N messages before the end, or ` +
      "a time (RFC 3339)",
  },
  by: {
    type: "integer",
    min: Number.MIN_SAFE_INTEGER,
    help: "instead of --to, move the committed offset forward by N messages, or back if N is " +
      "negative",
  },
  ...queueFlags,
} as const;

type ResetOffsetsFlags = FlagValues<typeof resetFlags>;

export function resetOffsets(
  { flags, args: { group }, ...output }: Invocation<ResetOffsetsFlags, RequiredArgs<"group">>,
): Promise<number> {
  const to = targetOf(flags);
  return withQueueClient(flags, group, async (client) => {
    const { topic, partition = null } = flags;
    const workGroup = await describeWork(client, workName(group));
    const partitions = workGroup === null
      ? await resetGroup(client, storedName(group), topic, to, { partition })
      : await resetWorkTo(client, workGroup, topic, to, partition);
    const lines = partitions.map(({ partition, offset }) =>
      `group ${group} continues in ${topic}/${partition} at offset ${offset}`
    );
    await printResult(output, { group, topic, partitions }, lines);
    return 0;
  });
}

export function deleteGroup(
  { flags, args: { group }, ...output }: Invocation<QueueFlags, RequiredArgs<"group">>,
): Promise<number> {
  return withClient(flags, async (client) => {
    const settings = await settingsOfWork(client, workName(group)).catch(
      ignoreBecause("the deletion reports the same failure", null),
    );
    const warn = (warning: string) => printError(output.terminal, `warning: ${warning}`);
    if (!await deleteGroupAlone(client, workName(group), warn)) {
      const request = { requestId: newRequestId(), group: storedName(group) };
      await client.managers.request(deleteGroupMethod, request, REQUEST_TIMEOUT_MS);
    }
    await printResult(output, { group }, `deleted group ${group}`);
    // `topic delete` has removed the history of a queue already.
    const named = topicsOfHistory(settings?.history);
    const history = named.length === 0 ? [] : await new TopicAdmin(client).list(named).then(
      (topics) => topics.map(({ name }) => name),
      ignoreBecause("the group is deleted, and the list only serves a warning", named),
    );
    if (history.length > 0) {
      const warning = `the history of ${group} remains. Unless you or another group still need ` +
        `it, run \`${deletionCommand(client, history)}\``;
      warn(warning);
    }
    return 0;
  });
}

export const deadFlags = {
  revive: { type: "boolean", help: "queue the dead jobs again, with their retry counts reset" },
  drop: { type: "boolean", help: "discard the dead jobs by marking them as finished" },
  ...queueFlags,
} as const;

export function deadJobs(
  { flags, args: { group }, ...output }: Invocation<
    FlagValues<typeof deadFlags>,
    RequiredArgs<"group">
  >,
): Promise<number> {
  if (flags.revive && flags.drop) {
    throw new TrilogError("usage", "Cannot resolve dead jobs: give either --revive or --drop");
  }
  return withClient(flags, async (client) => {
    if (!flags.revive && !flags.drop) {
      const workGroup = await saveWork(client, group);
      if (workGroup === null) throw noSuchWorkGroup(group);
      await printLines(output.terminal, deadLines(workGroup, output.json));
      return 0;
    }
    let counts = { reported: 0, cleanedUp: 0, isLowerBound: false };
    const action = flags.revive ? "revive" : "drop";
    const jobs = await resolveDead(client, group, action, (given) => counts = given);
    if (jobs === null) throw noSuchWorkGroup(group);
    const outcomeText = flags.revive ? "waiting again" : "finished";
    const { isLowerBound } = counts;
    const { reported = 0, cleanedUp = 0 } = flags.revive ? counts : {};
    const object = {
      group,
      jobs,
      ...isLowerBound && { isLowerBound },
      ...reported > 0 && { reported },
      ...cleanedUp > 0 && { cleanedUp },
    };
    const text = `${isLowerBound ? "at least " : ""}${counted(jobs, "job")} ${outcomeText}`;
    await printResult(output, object, text);
    if (cleanedUp > 0) printError(output.terminal, `warning: ${cleanedUpWarning(cleanedUp)}`);
    if (reported > 0) {
      printError(output.terminal, `warning: ${reportedWarning(reported, "retried")}`);
    }
    const described = flags.revive && jobs > 0
      ? await client.jobs(group).describe().catch(ignoreBecause("it only serves a hint", null))
      : null;
    if (described?.settings.debounce) {
      const [warning] = await warningsInQueueTerms(client, group, [staleRetryWarning(group)]);
      printError(output.terminal, `warning: ${warning}`);
    }
    return 0;
  });
}

/**
 * Returns the form in which the managers store a group name. The stored form can differ from the
 * name, because Kafka groups may have arbitrary names. An invalid name is returned unchanged, so
 * that the managers refuse it. So is the name under which the empty group id of Kafka is listed.
 */
function storedName(group: string): string {
  return group === EMPTY_ID_GROUP ? group : storedGroupName(group) ?? group;
}

/**
 * A work group is named as it is stored. `group list` shows a share group of Kafka under the name that
 * its clients use, so that name is accepted too.
 */
function workName(group: string): string {
  return isValidName(group) ? group : storedName(group);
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
  kafka: "assigned by Kafka clients",
};

function describeLines(
  { group, members }: GroupDescription,
  committedOffsets: readonly GroupProgress[],
): string[] {
  const lag = committedOffsets.reduce((sum, progress) => sum + progress.lag, 0);
  const counts = `${counted(members.length, "member")}, ${counted(lag, "message")} behind`;
  const name = displayGroupName(group.name);
  const lines = [`group ${name} is ${group.state}: ${counts}, ${STRATEGIES[group.strategy]}`];
  if (members.length > 0) lines.push("", ...memberLines(members, committedOffsets));
  if (committedOffsets.length > 0) lines.push("", ...offsetLines(committedOffsets));
  const missedMessageLines = committedOffsets.flatMap((progress) => missedLines(name, progress));
  if (missedMessageLines.length > 0) lines.push("", ...missedMessageLines);
  return lines;
}

/** Describes the skipped or lost messages that the lag does not show. */
function missedLines(group: string, progress: GroupProgress): string[] {
  const { topic, partition, beyondEnd, lost } = progress;
  const partitionName = `${topic}/${partition}`;
  const lines: string[] = [];
  if (beyondEnd > 0) {
    lines.push(
      `${partitionName}: the group is beyond the end, and skips the next ${
        counted(beyondEnd, "message")
      }:`,
      `  trilog group reset ${argumentWord(group)} ` +
        `${flagWord("topic", topic)} --partition ${partition} --to latest`,
      "  Use --to earliest instead if the topic was deleted and created again.",
    );
  }
  return [...lines, ...lost.map((range) => lossText({ topic, partition, ...range }))];
}

function memberLines(
  members: GroupDescription["members"],
  committedOffsets: readonly GroupProgress[],
): string[] {
  return tableLines(
    [
      "MEMBER",
      "CLIENT",
      "HOST",
      "INSTANCE",
      right("PARTITIONS"),
      right("SESSION"),
      right("LAST HEARTBEAT"),
    ],
    members.map(({ id, client, host, instance, sessionTimeoutMs, lastHeardMs: lastContactMs }) => [
      id,
      client || "-",
      host ?? "-",
      instance ?? "-",
      committedOffsets.filter(({ owner }) => owner === id).length,
      roundedDuration(sessionTimeoutMs),
      ago(lastContactMs),
    ]),
  );
}

function offsetLines(committedOffsets: readonly GroupProgress[]): string[] {
  return tableLines(
    ["TOPIC", right("PARTITION"), right("COMMITTED"), right("END"), right("LAG"), "MEMBER"],
    committedOffsets.map(({ topic, partition, committed, end, lag, owner, target }) => [
      topic,
      partition,
      committed === null ? "-" : groupedNumber(committed),
      groupedNumber(end),
      groupedNumber(lag),
      owner === target ? owner ?? "-" : `${owner} (moving to ${target ?? "no member"})`,
    ]),
  );
}
