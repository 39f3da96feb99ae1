/** This module implements the subcommands of `trilog schedule`, and formats schedules for display. */

import { displayText, textOf } from "../../base/encoding/bytes.ts";
import { formatDuration } from "../../base/text/units.ts";
import { printable } from "../../base/text/visible.ts";
import type { Schedule, ScheduleOptions } from "../../client/jobs/schedule_options.ts";
import { PRIORITIES } from "../../protocol/mod.ts";
import { noSuchSchedule } from "../../protocol/jobs/schedules.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import { type QueueFlags, queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { exitStatus } from "../../terminal/program.ts";
import { tableLines } from "../../terminal/table.ts";
import { printError, printResult, printResults } from "../../terminal/terminal.ts";
import { parseHeader } from "../produce/message_readers.ts";
import { withQueueClient } from "../shared/queue_refusals.ts";
import { lookUpQueueKind } from "../../client/queues/queue_lookup.ts";
import type { Client } from "../../client/client.ts";

export const setFlags = {
  cron: {
    type: "string",
    placeholder: "EXPRESSION",
    help: "when to add a job, such as '0 3 * * *' or @hourly",
  },
  every: { type: "duration", help: "add a job at this interval instead, such as 90s" },
  zone: {
    type: "string",
    default: "UTC",
    placeholder: "NAME",
    help: "time zone of the cron expression, such as Europe/Berlin",
  },
  value: { type: "string", help: "the value of each job; it is empty by default" },
  key: { type: "string", help: "the key of each job" },
  header: {
    type: "texts",
    placeholder: "NAME=VALUE",
    help: "add this header to each job; may be repeated",
  },
  priority: {
    type: "choice",
    choices: PRIORITIES,
    default: "normal",
    help: "the priority of each job",
  },
  missed: {
    type: "choice",
    choices: ["latest", "all"],
    default: "latest",
    help:
      `which missed runs to send after an outage: only the "latest", or "all" of the last 1,000`,
  },
  ...queueFlags,
} as const;

type Named = RequiredArgs<"topic" | "name">;

export function setSchedule(
  { flags, args: { topic, name }, ...output }: Invocation<FlagValues<typeof setFlags>, Named>,
): Promise<number> {
  const { cron, every: everyMs, zone, value, key, priority, missed } = flags;
  const headers = flags.header.map(parseHeader);
  return withQueueClient(flags, topic, async (client) => {
    const options = {
      cron,
      everyMs,
      zone,
      value,
      key,
      headers,
      priority,
      missed,
    } as ScheduleOptions;
    const schedule = await client.schedules(topic).set(name, options);
    const target = await labelOf(client, topic);
    await printResult(output, scheduleObject(schedule), [
      `schedule ${name} of ${target} is set; ${nextText(schedule)}`,
      ...problemLines(schedule),
    ]);
    const { warning } = schedule;
    if (warning !== null && !output.json) printError(output.terminal, `warning: ${warning}`);
    return exitStatus.done;
  });
}

export function listSchedules(
  { flags, args: { topic }, ...output }: Invocation<QueueFlags, RequiredArgs<"topic">>,
): Promise<number> {
  return withQueueClient(flags, topic, async (client) => {
    const schedules = await client.schedules(topic).list();
    const rows = schedules.map(({ name, cron, everyMs, zone, lastAtMs, nextAtMs, isPaused }) => {
      const times = everyMs === null ? cron : `every ${formatDuration(everyMs)}`;
      return [name, times, zone, timeText(lastAtMs), isPaused ? "paused" : timeText(nextAtMs)];
    });
    const lines = schedules.length === 0 ? [`${await labelOf(client, topic)} has no schedules`] : [
      ...tableLines(["NAME", "CRON", "ZONE", "LAST", "NEXT"], rows),
      ...schedules.flatMap(problemLines),
    ];
    await printResults(output, schedules.map(scheduleObject), lines);
    return exitStatus.done;
  });
}

export function showSchedule(
  { flags, args: { topic, name }, ...output }: Invocation<QueueFlags, Named>,
): Promise<number> {
  return withQueueClient(flags, topic, async (client) => {
    const schedule = await client.schedules(topic).get(name);
    if (schedule === null) throw noSuchSchedule("show", topic, name);
    const { cron, everyMs, zone, key, value, headers, priority, missed, partition } = schedule;
    const lines = [
      `schedule ${name} of ${await labelOf(client, topic)}, partition ${partition}`,
      everyMs === null ? `cron: ${cron} (${zone})` : `every: ${formatDuration(everyMs)}`,
      `last tick: ${timeText(schedule.lastAtMs)}`,
      `next tick: ${schedule.isPaused ? "paused" : timeText(schedule.nextAtMs)}`,
      `missed ticks: ${missed}`,
      `priority: ${priority}`,
      ...key === null ? [] : [`key: ${displayText(key)}`],
      ...headers.map(({ key, value }) => `header: ${key}=${value ? displayText(value) : ""}`),
      `value: ${displayText(value)}`,
      ...schedule.warning === null ? [] : [`warning: ${schedule.warning}`],
    ].map((line) => printable(line));
    await printResult(output, scheduleObject(schedule), [...lines, ...problemLines(schedule)]);
    return exitStatus.done;
  });
}

export function runSchedule(
  { flags, args: { topic, name }, ...output }: Invocation<QueueFlags, Named>,
): Promise<number> {
  return withQueueClient(flags, topic, async (client) => {
    const { address } = await client.schedules(topic).runNow(name);
    await printResult(output, { topic, name, address }, `schedule ${name} added job ${address}`);
    return exitStatus.done;
  });
}

export const pauseSchedule = changingState("pause");
export const resumeSchedule = changingState("resume");

function changingState(verb: "pause" | "resume") {
  return (
    { flags, args: { topic, name }, ...output }: Invocation<QueueFlags, Named>,
  ): Promise<number> =>
    withQueueClient(flags, topic, async (client) => {
      const schedule = await client.schedules(topic)[verb](name);
      const state = schedule.isPaused ? "is paused" : `is running; ${nextText(schedule)}`;
      const line = `schedule ${name} of ${await labelOf(client, topic)} ${state}`;
      await printResult(output, scheduleObject(schedule), line);
      return exitStatus.done;
    });
}

export function deleteSchedule(
  { flags, args: { topic, name }, ...output }: Invocation<QueueFlags, Named>,
): Promise<number> {
  return withQueueClient(flags, topic, async (client) => {
    if (!await client.schedules(topic).delete(name)) throw noSuchSchedule("delete", topic, name);
    const target = await labelOf(client, topic);
    await printResult(output, { topic, name }, `deleted schedule ${name} of ${target}`);
    return exitStatus.done;
  });
}

async function labelOf(client: Client, topic: string): Promise<string> {
  return `${await lookUpQueueKind(client, topic) === "queue" ? "queue" : "topic"} ${topic}`;
}

function nextText({ isPaused, nextAtMs }: Schedule): string {
  return isPaused ? "it is paused" : `its next tick is ${timeText(nextAtMs)}`;
}

function timeText(timeMs: number | null): string {
  return timeMs === null ? "none" : new Date(timeMs).toISOString().replace(".000", "");
}

function problemLines({ name, problem }: Schedule): string[] {
  return problem === null ? [] : [`schedule ${name} is waiting: ${printable(problem)}`];
}

/**
 * Returns a schedule for `--json`. As in `trilog consume --json`, the key, the value and the values
 * of headers are text if all of them are valid UTF-8, and base64 otherwise.
 */
function scheduleObject(schedule: Schedule): object {
  const { key, value, headers } = schedule;
  const encodedWith = (encode: (bytes: Uint8Array) => string) => ({
    ...schedule,
    key: key && encode(key),
    value: encode(value),
    headers: headers.map(({ key, value }) => ({ key, value: value && encode(value) })),
  });
  try {
    return encodedWith(textOf);
  } catch {
    return { ...encodedWith((bytes) => bytes.toBase64()), encoding: "base64" };
  }
}
