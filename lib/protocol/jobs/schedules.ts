/**
 * PURE. This module declares the methods of schedules. A schedule sends a message to its topic at
 * every tick, which is a time that matches its cron expression or is a multiple of its interval. The
 * coordinator partition that the topic's name hashes to stores the schedule and serves these methods.
 */

import { utf8 } from "../../base/encoding/bytes.ts";
import * as t from "../../base/encoding/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { TENANT_SCHEDULES_LEVEL } from "../../base/levels.ts";
import { isValidName } from "../../base/limits.ts";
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

/** The bounds of an interval. */
export const SCHEDULE_INTERVAL_MS = { min: 1_000, max: 366 * 86_400_000 } as const;

export const SCHEDULE_NAME_RULE =
  "a schedule's name has 1 to 249 letters, digits, dots, dashes, underscores, colons or at signs";

export function isScheduleName(name: unknown): name is string {
  return typeof name === "string" && isValidName(name.replace(/[:@]/g, "_"));
}

/** Below {@link TENANT_SCHEDULES_LEVEL}, a schedule is named like a topic. */
export const scheduleName: t.Codec<string> = {
  encode(name, level = Infinity, onOmitted) {
    if (level < TENANT_SCHEDULES_LEVEL && !isValidName(name)) {
      onOmitted?.("a name with : or @", TENANT_SCHEDULES_LEVEL, false);
    }
    return name;
  },
  decode: (packed, valueName, level = Infinity) =>
    level >= TENANT_SCHEDULES_LEVEL && isScheduleName(packed)
      ? packed
      : t.name.decode(packed, valueName),
};

/** Whether a schedule is paused. That is no part of its definition, which a deployment replaces. */
export const pausedFlag: t.Codec<boolean> = t.since(TENANT_SCHEDULES_LEVEL, t.flag, false);

/** What a user specifies about a schedule. */
export const scheduleDefinition = t.record({
  /** It is empty if the schedule has an interval. */
  cron: t.text,
  /** The name of a time zone in the IANA database. */
  zone: t.text,
  key: t.nullable(t.binary),
  value: t.binary,
  headers: t.list(t.record({ key: t.text, value: t.nullable(t.binary) })),
  priority: t.word(...PRIORITIES),
  /** Which of the ticks that passed during an outage are sent afterwards. */
  missed: t.word("latest", "all"),
  everyMs: t.since(TENANT_SCHEDULES_LEVEL, t.nullable(t.whole), null),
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
  name: scheduleName,
  definition: scheduleDefinition,
  /** The partition that receives the messages. */
  partition: t.whole,
  /** The next tick, or null if the schedule is paused or its expression matches no later time. */
  nextAtMs: t.nullable(t.whole),
  /** The last tick that was sent, or null if there was none. */
  lastAtMs: t.nullable(t.whole),
  /** Why ticks are not being sent at the moment, or null if nothing prevents it. */
  problem: t.nullable(t.text),
  isPaused: pausedFlag,
});
export type ScheduleStatus = t.Decoded<typeof scheduleStatus>;

const topicFields = { ...partitionFields, topic: t.name } as const;

/** Creates or changes a schedule. It has no effect if the schedule already has this definition. */
export const setScheduleMethod = method(
  "groups.set_schedule",
  COORDINATOR_CHANGE,
  {
    ...topicFields,
    name: scheduleName,
    definition: scheduleDefinition,
    /**
     * Whether the schedule comes from a backup. It is then accepted even if its cron expression
     * matches no future time.
     */
    isRestore: t.flag,
    /** Whether a backup has the schedule as paused. False resumes nothing. */
    isPaused: pausedFlag,
  },
  scheduleStatus,
);

/** Pauses or resumes a schedule. It has no effect if the schedule is in that state already. */
export const pauseScheduleMethod = method(
  "groups.pause_schedule",
  COORDINATOR_CHANGE,
  { ...topicFields, name: scheduleName, isPaused: t.flag },
  scheduleStatus,
  { since: TENANT_SCHEDULES_LEVEL, act: "pause or resume a schedule" },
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
  next: t.nullable(scheduleName),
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
      t.record({
        name: scheduleName,
        target: partitionRef,
        definition: scheduleDefinition,
        isPaused: pausedFlag,
      }),
    ),
  },
);

/** Deletes a schedule. A retry with the same `requestId` gets the original response. */
export const deleteScheduleMethod = method(
  "groups.delete_schedule",
  COORDINATOR_CHANGE,
  { ...topicFields, name: scheduleName, requestId: t.token },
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
