/**
 * PURE. This module declares the methods of schedules. A schedule sends a message to its topic at
 * every tick, which is a time that matches its cron expression. The coordinator partition that the
 * topic's name hashes to stores the schedule and serves these methods.
 */

import { utf8 } from "../../base/encoding/bytes.ts";
import * as t from "../../base/encoding/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { LATE_COPIES_LEVEL } from "../../base/stored_levels.ts";
import { groupedNumber } from "../../base/text/units.ts";
import { partitionRef } from "../coordinators.ts";
import { method, partitionFields, readMethod } from "../method.ts";
import { PRIORITIES, PRIORITY_HEADER } from "./work.ts";
import { DEFAULT_LIMITS } from "../../base/server_limits.ts";
import { argumentWord } from "../../base/text/shell_words.ts";
import { COORDINATOR_CHANGE } from "../../base/requests/effects.ts";
import { sentence } from "../../base/text/sentence.ts";
import { topicNoun } from "../nouns.ts";

/** The header that holds the name of the schedule that sent a message. */
export const SCHEDULE_HEADER = "trilog-schedule";
/** The header that holds the tick of a scheduled message, in milliseconds since the Unix epoch. */
export const TICK_HEADER = "trilog-tick";
/** The header that marks a message that a user has requested outside of the schedule's ticks. */
export const MANUAL_RUN_HEADER = "trilog-manual";

/** The maximum number of schedules in one coordinator partition. */
export const MAX_SCHEDULES: number = DEFAULT_LIMITS.schedules;
/** The maximum total size of a schedule's cron expression, zone, key, value and headers. */
export const MAX_SCHEDULE_BYTES = 4 * 1024;
/** The maximum number of headers of a schedule. */
const MAX_SCHEDULE_HEADERS = 64;

/** What a user specifies about a schedule. */
export const scheduleDefinition = t.record({
  cron: t.text,
  /** The name of a time zone in the IANA database. */
  zone: t.text,
  key: t.nullable(t.binary),
  value: t.binary,
  headers: t.list(t.record({ key: t.text, value: t.nullable(t.binary) })),
  priority: t.word(...PRIORITIES),
  /** Which of the ticks that passed during an outage are sent afterwards. */
  missed: t.word("latest", "all"),
});
export type ScheduleDefinition = t.Decoded<typeof scheduleDefinition>;

/** Returns the headers of a schedule's message. trilog's headers replace those of the same name. */
export function scheduledHeaders(
  name: string,
  { headers, priority }: Pick<ScheduleDefinition, "headers" | "priority">,
  tickMs: number,
  isManual = false,
): ScheduleDefinition["headers"] {
  const added = Object.entries({
    [SCHEDULE_HEADER]: name,
    [TICK_HEADER]: String(tickMs),
    ...priority === "normal" ? {} : { [PRIORITY_HEADER]: priority },
    ...isManual ? { [MANUAL_RUN_HEADER]: "true" } : {},
  }).map(([key, value]) => ({ key, value: utf8(value) }));
  return [...headers.filter((header) => !added.some(({ key }) => key === header.key)), ...added];
}

/** Returns why a definition exceeds the limits, or null if it does not. */
export function whyScheduleIsTooLarge(definition: ScheduleDefinition): string | null {
  const { cron, zone, key, value, headers } = definition;
  if (headers.length > MAX_SCHEDULE_HEADERS) {
    return `it has ${headers.length} headers, and the limit is ${MAX_SCHEDULE_HEADERS}`;
  }
  const headerParts = headers.flatMap(({ key, value }) => [utf8(key), value]);
  const bytes = [utf8(cron), utf8(zone), key, value, ...headerParts]
    .reduce((sum, part) => sum + (part?.length ?? 0), 0);
  if (bytes <= MAX_SCHEDULE_BYTES) return null;
  return `its cron expression, zone, key, value and headers have ${groupedNumber(bytes)} bytes ` +
    `together, and the limit is ${groupedNumber(MAX_SCHEDULE_BYTES)}`;
}

const scheduleStatus = t.record({
  name: t.name,
  definition: scheduleDefinition,
  /** The partition that receives the messages. */
  partition: t.whole,
  /** The next tick, or null if the cron expression matches no later time. */
  nextAtMs: t.nullable(t.whole),
  /** The last tick that was sent, or null if there was none. */
  lastAtMs: t.nullable(t.whole),
  /** Why ticks are not being sent at the moment, or null if nothing prevents it. */
  problem: t.nullable(t.text),
});
export type ScheduleStatus = t.Decoded<typeof scheduleStatus>;

const topicFields = { ...partitionFields, topic: t.name } as const;

/** Creates or changes a schedule. It has no effect if the schedule already has this definition. */
export const setScheduleMethod = method(
  "groups.set_schedule",
  COORDINATOR_CHANGE,
  {
    ...topicFields,
    name: t.name,
    definition: scheduleDefinition,
    /**
     * Whether the schedule comes from a backup. It is then accepted even if its cron expression
     * matches no future time.
     */
    isRestore: t.flag,
  },
  scheduleStatus,
);

/** Returns one page of a topic's schedules, sorted by name. The read is linearizable. */
export const listSchedulesMethod = readMethod("groups.list_schedules", {
  ...topicFields,
  /** The page starts with this name, or with the first name after it. */
  from: t.label,
  limit: t.whole,
}, {
  schedules: t.list(scheduleStatus),
  /** The first name of the next page, or null if this page is the last. */
  next: t.nullable(t.name),
});

/**
 * Returns one page of all schedules in a coordinator partition, for a backup. They are sorted by
 * topic and name. An empty page marks the end.
 */
export const saveSchedulesMethod = readMethod(
  "groups.save_schedules",
  { ...partitionFields, afterTopic: t.label, afterName: t.label },
  {
    schedules: t.list(
      t.record({ name: t.name, target: partitionRef, definition: scheduleDefinition }),
    ),
  },
);

/** Deletes a schedule. A retry with the same `requestId` gets the original response. */
export const deleteScheduleMethod = method(
  "groups.delete_schedule",
  COORDINATOR_CHANGE,
  { ...topicFields, name: t.name, requestId: t.token },
  {
    existed: t.flag,
    /** Whether the late copies of this request get the same response, even if nothing was deleted. */
    isFinal: t.since(LATE_COPIES_LEVEL, t.flag, false),
  },
);

export function noSuchSchedule(action: string, topic: string, name: string): TrilogError {
  const advice = `see trilog schedule list ${argumentWord(topic)}`;
  const reason = sentence`${topicNoun(topic)} has no schedule of that name; ${advice}`;
  return new TrilogError(
    "no_such_schedule",
    sentence`Cannot ${action} schedule ${name}: ${reason}`,
  );
}
