/** This module converts between the fields of HTTP requests and the steps and messages of jobs. */

import { withIdMark } from "../../../protocol/jobs/sent_ids.ts";
import { encodeJob } from "../../../client/jobs/enqueue.ts";
import { formatJobAddress } from "../../../protocol/jobs/job_address.ts";
import {
  type GroupJob,
  type SentMessage,
  type ShownChild,
  type ShownLifetime,
  stepErrorJson,
  type WireTimeline,
} from "../../../protocol/mod.ts";
import type { newChild } from "../declarations/job_messages.ts";
import type { timeline } from "../declarations/steps.ts";
import { embedded, optionalTime, timeOf } from "./job_fields.ts";
import { bodyOf } from "./message_routes.ts";
import type { ValuesOf } from "../schema/object_schema.ts";
import { optionalMs, type ValueOf } from "../schema/schema.ts";

export type GivenMessage = ValueOf<typeof newChild>;

export function sentMessageOf(given: GivenMessage, nowMs: number, isChild = false): SentMessage {
  const { topic, group = topic, id, key, headers, priority } = given;
  const delayMs = optionalMs(given.delay_seconds);
  const expiresInMs = optionalMs(given.expires_in_seconds);
  const { message } = encodeJob(
    bodyOf(given),
    { id, key, headers, priority, delayMs, expiresInMs },
    nowMs,
  );
  const content = {
    key: message.key,
    value: message.value,
    headers: id === undefined ? message.headers : withIdMark(message.headers),
  };
  return { topic, ...content, childGroup: isChild ? group : null };
}

export function parentFields(parent: GroupJob): { group: string; address: string } {
  return { group: parent.group, address: formatJobAddress(parent) };
}

function childFields({ group, topic, partition, offset, isSent, ending, awaitsRetry }: ShownChild) {
  const { state = null, value = null, error = null, isOmitted = false } = isSent && ending || {};
  const address = isSent && offset !== null ? `${topic}/${partition}/${offset}` : null;
  return {
    group,
    address,
    state,
    result: embedded(value),
    error,
    omitted: isOmitted,
    ...awaitsRetry && { awaits_retry: true },
  };
}

export function timelineFields(
  { parent, steps, signals, lifetime }: Omit<WireTimeline, "next">,
): ValuesOf<typeof timeline> {
  return {
    parent: parent && parentFields(parent),
    steps: steps.map((step) => ({
      name: step.name,
      kind: step.kind,
      value: embedded(step.value),
      ...step.largeValue && { omitted_bytes: step.largeValue.bytes, value_id: step.largeValue.id },
      started_at: timeOf(step.startedAtMs),
      ended_at: optionalTime(step.endedAtMs),
      attempt: step.attempt,
      until: optionalTime(step.untilMs),
      signals: step.signals ?? [],
      signal: step.signal,
      children: step.children?.map(childFields) ?? [],
      ...step.error && { error: stepErrorJson(step.error) },
    })),
    signals: signals.map(({ name, value, atMs }) => ({
      name,
      value: embedded(value),
      time: timeOf(atMs),
    })),
    ...lifetime && { lifetime: lifetimeFields(lifetime) },
  };
}

function lifetimeFields(lifetime: ShownLifetime) {
  const { version, restarts, mismatch, endMessages } = lifetime;
  return {
    version,
    highest_version: lifetime.highestVersion,
    restarts,
    state: embedded(lifetime.state),
    cleaned_up: lifetime.isCleanedUp,
    cancelling: lifetime.isCancelling,
    mismatch: mismatch && { reason: mismatch.reason, held: mismatch.isHeld },
    end_messages: endMessages.map(({ topic, ifDead }) => ({ topic, if_dead: ifDead })),
  };
}
