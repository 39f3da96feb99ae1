/** This module sends the requests about a topic's schedules to their coordinator. */

import { TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";
import {
  deleteScheduleMethod,
  isScheduleName,
  listSchedulesMethod,
  MAX_SCHEDULES,
  type Method,
  pauseScheduleMethod,
  PRIORITIES,
  SCHEDULE_NAME_RULE,
  type ScheduleDefinition,
  type ScheduleStatus,
  setScheduleMethod,
  whyScheduleIsTooLarge,
} from "../../protocol/mod.ts";
import { cronWarning } from "../../protocol/jobs/cron_warnings.ts";
import { noSuchSchedule, scheduledHeaders } from "../../protocol/jobs/schedules.ts";
import type { PartitionRequest, PartitionRequests } from "../connection/access.ts";
import {
  callCoordinatorPartition,
  type CoordinatorAccess,
  coordinatorPartitionOf,
} from "../connection/coordinators.ts";
import type { Deadline } from "../connection/deadline.ts";
import { endingAt } from "../connection/request_limit.ts";
import { repeatedAfterRestore } from "../connection/succession.ts";
import { refusalAfterLostAttempt } from "../connection/unknown_outcomes.ts";
import { callDeadlineOf } from "./call_deadlines.ts";
import type { DeadlineOptions } from "./enqueue_options.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { identityOf } from "./job_ids.ts";
import { headerList, jobValue } from "./job_message.ts";
import { sendOneMessage } from "../producer/one_message.ts";
import { choiceOption, integerOption, nameOption, requireKnownOptions } from "../options.ts";
import { copyMessage, encodeMessage } from "../producer/outgoing.ts";
import type {
  IntervalOptions,
  Schedule,
  ScheduleOptions,
  ScheduleRun,
  Schedules,
} from "./schedule_options.ts";

const REQUEST_MS = 10_000;

/** The options of either kind of schedule, as a command or a request has them before they are checked. */
type GivenOptions = {
  readonly [Name in keyof (ScheduleOptions & IntervalOptions)]?:
    | (ScheduleOptions & IntervalOptions)[Name]
    | undefined;
};

export const SCHEDULE_OPTION_NAMES: readonly (keyof GivenOptions)[] = [
  "cron",
  "everyMs",
  "zone",
  "value",
  "key",
  "headers",
  "priority",
  "missed",
];

export interface ScheduleAccess extends CoordinatorAccess, Pick<PartitionRequests, "clock"> {
  newRequestId(): string;
}

export class TopicSchedules implements Schedules {
  constructor(
    private readonly access: ScheduleAccess,
    private readonly topic: string,
    private readonly deadlineMs: number = REQUEST_MS,
  ) {}

  async set(name: string, options: GivenOptions): Promise<Required<Schedule>> {
    const definition = definitionOf(validName(name), options);
    return this.scheduleOf(
      await this.call(setScheduleMethod, { name, definition, isRestore: false, isPaused: false }),
    );
  }

  async get(name: string): Promise<Required<Schedule> | null> {
    const request = { from: validName(name), limit: 1 };
    const { schedules: [first] } = await this.call(listSchedulesMethod, request);
    return first?.name === name ? this.scheduleOf(first) : null;
  }

  async list(): Promise<Required<Schedule>[]> {
    const all: Required<Schedule>[] = [];
    for (let from: string | null = ""; from !== null;) {
      const request: { from: string; limit: number } = { from, limit: MAX_SCHEDULES };
      const { schedules, next } = await this.call(listSchedulesMethod, request);
      all.push(...schedules.map((status) => this.scheduleOf(status)));
      from = next;
    }
    return all;
  }

  pause(name: string): Promise<Required<Schedule>> {
    return this.setPaused(name, true);
  }

  resume(name: string): Promise<Required<Schedule>> {
    return this.setPaused(name, false);
  }

  private async setPaused(name: string, isPaused: boolean): Promise<Required<Schedule>> {
    return this.scheduleOf(
      await this.call(pauseScheduleMethod, { name: validName(name), isPaused }),
    );
  }

  async delete(name: string): Promise<boolean> {
    return (await this.deleteOnce(name, this.access.newRequestId())).existed;
  }

  async deleteOnce(
    name: string,
    requestId: string,
  ): Promise<{ existed: boolean; isFinal: boolean }> {
    const request = { name: validName(name), requestId };
    let isLost = false;
    const response = await this.call(deleteScheduleMethod, request, () => isLost = true);
    if (response.existed || response.isFinal || !isLost) return response;
    // The delayed attempt may still delete a schedule that is set in the meantime.
    throw refusalAfterLostAttempt(noSuchSchedule("delete", this.topic, name));
  }

  async runNow(name: string, options?: DeadlineOptions): Promise<ScheduleRun> {
    return await this.runWithin(name, callDeadlineOf(this.access, "runNow", options));
  }

  runWithin(name: string, deadline: Deadline | undefined): Promise<ScheduleRun> {
    const { access, topic, deadlineMs } = this;
    return new TopicSchedules(endingAt(access, deadline), topic, deadlineMs)
      .runOnce(name, identityOf(access.newRequestId()));
  }

  /**
   * Like {@link runNow}, but a repetition with the same `identity` adds no second job. The job is an
   * ordinary message, because a tick would make the partition drop the missed ticks before it.
   */
  async runOnce(name: string, identity: number): Promise<ScheduleRun> {
    const { access, topic, deadlineMs } = this;
    const schedule = await this.get(name);
    if (schedule === null) throw noSuchSchedule("run", topic, name);
    const { key, value, partition } = schedule;
    const headers = scheduledHeaders(name, schedule, Math.floor(access.clock.wallMs()), true);
    const message = { key, value, headers };
    const { offset } = await sendOneMessage(
      access,
      topic,
      partition,
      message,
      identity,
      deadlineMs,
    );
    return { address: formatJobAddress({ topic, partition, offset: offset! }) };
  }

  private call<Request extends PartitionRequest & { readonly topic: string }, Result>(
    method: Method<Request, Result>,
    fields: Omit<Request, keyof PartitionRequest | "topic">,
    onUnknownOutcome?: () => void,
  ): Promise<Result> {
    const { access, deadlineMs } = this;
    const topic = nameOption("topic", this.topic);
    const request = { ...fields, topic } as Omit<Request, keyof PartitionRequest>;
    const partition = coordinatorPartitionOf(topic);
    const options = { deadlineMs, onUnknownOutcome };
    const send = () =>
      callCoordinatorPartition(access, partition, method, request, options, [topic]);
    return repeatedAfterRestore(access, send);
  }

  private scheduleOf({ name, definition, ...status }: ScheduleStatus): Required<Schedule> {
    return {
      topic: this.topic,
      name,
      ...definition,
      ...status,
      warning: cronWarning(definition.cron),
    };
  }
}

function validName(name: string): string {
  if (isScheduleName(name)) return name;
  const message = `Cannot use schedule name ${visible(String(name))}: ${SCHEDULE_NAME_RULE}`;
  throw new TrilogError("invalid_argument", message);
}

/** Validates the options. Only the coordinator checks the times and the zone. */
function definitionOf(name: string, options: GivenOptions): ScheduleDefinition {
  requireKnownOptions(options, SCHEDULE_OPTION_NAMES);
  const refusal = (reason: string) =>
    new TrilogError("invalid_argument", `Cannot set schedule ${name}: ${reason}`);
  const { cron, zone = "UTC", key = null, value = "", priority = "normal" } = options;
  const everyMs = options.everyMs === undefined
    ? null
    : integerOption("everyMs", options.everyMs, 0);
  if (everyMs === null && typeof cron !== "string") {
    throw refusal('it needs a cron expression, such as "0 3 * * *", or an interval');
  }
  if (everyMs !== null && (cron !== undefined || zone !== "UTC")) {
    throw refusal("an interval excludes a cron expression and a time zone. Remove one of them");
  }
  if (typeof zone !== "string") throw refusal('its zone must be a name, such as "Europe/Berlin"');
  const headers = headerList(options.headers);
  const message = copyMessage(encodeMessage({ key, value: jobValue(value), headers }));
  const definition = {
    cron: cron ?? "",
    everyMs,
    zone,
    key: message.key,
    value: message.value!,
    headers: message.headers,
    priority: choiceOption("priority", priority, PRIORITIES),
    missed: choiceOption("missed", options.missed ?? "latest", ["latest", "all"]),
  };
  const reason = whyScheduleIsTooLarge(definition);
  if (reason !== null) throw refusal(reason);
  return definition;
}
