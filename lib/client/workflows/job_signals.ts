/** This module sends signals to one job, and reads its timeline. The library and the HTTP API share it. */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";
import { sentence } from "../../base/text/sentence.ts";
import { groupNoun } from "../../protocol/nouns.ts";
import {
  COORDINATOR_TOPIC,
  hasEnded,
  isWaitKind,
  jobTimelineMethod,
  largeValuesIn,
  noSuchWorkGroup,
  type PinnedAddress,
  problemOfSignalId,
  problemOfStepName,
  type ShownChild,
  type ShownLifetime,
  signalJobMethod,
  type WireJobStatus,
  type WireTimeline,
} from "../../protocol/mod.ts";
import type { PartitionRequests } from "../connection/access.ts";
import {
  callCoordinatorOf,
  coordinatorPartitionOf,
  isCoordinatorTopicMissing,
} from "../connection/coordinators.ts";
import { refusalAfterLostAttempt } from "../connection/unknown_outcomes.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { type JsonReader, validJson } from "../jobs/job_json.ts";
import type { JobTarget } from "../jobs/job_status_reader.ts";
import type { JobTimeline, TimelineChild } from "./step_types.ts";
import { lostValueError, ValueTransfers } from "./value_transfers.ts";

type Access = Pick<PartitionRequests, "partitionRequest">;
type Timeline = Omit<WireTimeline, "next">;

/** A timeline includes the newest large values that fit into this size. */
const SHOWN_VALUE_BYTES = 1024 * 1024;

/** The timeout allows for a change of the coordinator's leader. */
const REQUEST_TIMEOUT_MS = 15_000;

const LATE_REASON = "it is late, because the job's wait for that signal has timed out";
const UNDECIDED_REASON = "the job's wait for that signal has timed out, and the job has neither " +
  "ended nor begun its next wait. Nothing was stored, so send it again";

export interface SignalToSend {
  readonly name: string;
  /** The JSON text of the value, or null. */
  readonly value: string | null;
  readonly requestId: string;
  readonly signalId?: string | null;
}

/**
 * Returns false for a second pending wake signal, and at feature level 9 for a second signal of any
 * name without an id. A late signal waits up to `holdMs` for the job's next wait.
 */
export async function sendSignal(
  access: Access & Pick<PartitionRequests, "clock">,
  group: string,
  { address, id, createGroup }: JobTarget,
  signal: SignalToSend,
  holdMs: number = REQUEST_TIMEOUT_MS,
): Promise<boolean> {
  const { signalId = null } = signal;
  const problem = problemOfStepName(signal.name) ??
    (signalId === null ? null : problemOfSignalId(signalId));
  if (problem !== null) {
    throw new TrilogError("invalid_argument", `Cannot send a signal: ${problem}`);
  }
  const request = { group, address, id: address === null ? id : null, ...signal, signalId };
  let isLost = false;
  const options = { deadlineMs: REQUEST_TIMEOUT_MS, onUnknownOutcome: () => isLost = true };
  const partition = coordinatorPartitionOf(group);
  const send = () =>
    access.partitionRequest(COORDINATOR_TOPIC, partition, signalJobMethod, request, options).catch(
      (thrown) => {
        throw isCoordinatorTopicMissing(thrown) ? noSuchWorkGroup(group) : thrown;
      },
    );
  const deadlineMs = access.clock.monotonicMs() + holdMs;
  let response = await send().catch(async (thrown) => {
    if (toTrilogError(thrown).code !== "no_such_group" || !await createGroup?.()) throw thrown;
    return await send();
  });
  while (response.isUndecided && access.clock.monotonicMs() < deadlineMs) response = await send();
  const { job, outcome, isLate, isUndecided } = response;
  if (outcome === "stored") return true;
  if (outcome === "duplicate" && !isLost) return false;
  const label = address === null ? visible(id!) : formatJobAddress(address);
  const action = `Cannot send signal ${visible(signal.name)} to job ${label}`;
  // The delayed attempt is stored if it arrives after a wait has consumed the other signal.
  if (outcome === "duplicate") {
    const reason = "a response was lost, and the job now has a signal of that name. This call " +
      "may have stored it, or may still store a second one. Give signals an id to make them safe " +
      "to repeat";
    throw new TrilogError("outcome_unknown", `${action}: ${reason}`);
  }
  if (isUndecided) {
    const subcode = "undecided_signal";
    const error = new TrilogError("unavailable", `${action}: ${UNDECIDED_REASON}`, { subcode });
    throw isLost ? refusalAfterLostAttempt(error) : error;
  }
  const causes = "It was never added, or is no longer remembered";
  const reason = sentence`${groupNoun(group)} knows no such job. ${causes}`;
  const refusal = job === null
    ? new TrilogError("no_such_job", sentence`${action}: ${reason}`)
    : new TrilogError("job_finished", `${action}: ${isLate ? LATE_REASON : "it is finished"}`, {
      subcode: isLate ? "late_signal" : undefined,
    });
  // A delayed attempt may still reach a job that is added under this id, or a later wait.
  throw isLost && (address === null || isLate) ? refusalAfterLostAttempt(refusal) : refusal;
}

/**
 * Returns a job's timeline, with its values as JSON text. A step keeps its `largeValue` if that has
 * been omitted. With `needsAllValues`, none is, and the read fails if one is missing.
 */
export async function readTimeline(
  access: Access & Pick<PartitionRequests, "clock">,
  group: string,
  address: PinnedAddress,
  needsAllValues = false,
): Promise<Timeline> {
  const timeline = await readTimelinePages(access, group, address);
  let roomBytes = needsAllValues ? Infinity : SHOWN_VALUE_BYTES;
  const shown = (largeValuesIn(timeline.steps) ?? []).reverse()
    .filter(({ bytes }) => bytes <= roomBytes && (roomBytes -= bytes) >= 0).reverse();
  if (shown.length === 0) return timeline;
  const { texts, stop } = await new ValueTransfers(access, group).read({ job: address }, shown);
  if (needsAllValues && stop?.status === "lost") throw lostValueError(stop.name);
  // The job has ended or restarted during the read.
  if (needsAllValues && stop !== null) return await readTimeline(access, group, address, true);
  const steps = timeline.steps.map((step) => {
    const value = validJson(texts.get(step.name) ?? null, Infinity);
    return value === null ? step : { ...step, value, largeValue: null };
  });
  return { ...timeline, steps };
}

/** Returns the JSON text of the value of one step or cursor, or null if the step returned nothing. */
export async function readStepValue(
  access: Access & Pick<PartitionRequests, "clock">,
  group: string,
  address: PinnedAddress & Pick<WireJobStatus, "state">,
  name: string,
): Promise<string | null> {
  const step = (await readTimelinePages(access, group, address)).steps.find((one) =>
    one.name === name && !isWaitKind(one.kind) && !one.error
  );
  if (step === undefined) {
    const action = `Cannot read step ${visible(name)} of job ${formatJobAddress(address)}`;
    const reason = hasEnded(address.state) && address.state !== "dead"
      ? "the job is finished. Its history has its steps, but not their large values"
      : "the job has stored no value under that name. Its timeline lists the names";
    throw new TrilogError("no_such_step", `${action}: ${reason}`);
  }
  const references = largeValuesIn([step]);
  if (references === null) return step.value;
  const { texts, stop } = await new ValueTransfers(access, group).read(
    { job: address },
    references,
  );
  if (stop?.status === "lost") throw lostValueError(name);
  // The job has ended or restarted during the read.
  return stop === null ? texts.get(name)! : await readStepValue(access, group, address, name);
}

/** Returns a job's timeline without its large values. */
export async function readTimelinePages(
  access: Access,
  group: string,
  { topic, partition, offset, raftGroupId }: PinnedAddress,
): Promise<Timeline> {
  const address = { topic, partition, offset, raftGroupId };
  const steps = [];
  let lifetime: ShownLifetime | null = null;
  for (let from = 0;;) {
    const request = { group, address, from };
    const page = await callCoordinatorOf(
      access,
      group,
      jobTimelineMethod,
      request,
      REQUEST_TIMEOUT_MS,
    );
    steps.push(...page.steps);
    lifetime ??= page.lifetime;
    if (page.next === null) return { parent: page.parent, signals: page.signals, steps, lifetime };
    from = page.next;
  }
}

function publicChildOf(
  { group, topic, partition, offset, isSent, ending, awaitsRetry }: ShownChild,
  parse: JsonReader,
): TimelineChild {
  const { state = null, value = null, error = null, isOmitted = false } = isSent && ending || {};
  const address = isSent && offset !== null ? `${topic}/${partition}/${offset}` : null;
  return {
    group,
    address,
    state,
    result: parse(value),
    error,
    isOmitted,
    ...awaitsRetry && { awaitsRetry },
  };
}

export function publicTimelineOf(
  { parent, steps, signals, lifetime }: Timeline,
  parse: JsonReader,
): JobTimeline {
  return {
    parent: parent && { group: parent.group, address: formatJobAddress(parent) },
    steps: steps.map(({ error, largeValue, ...step }) => ({
      ...step,
      ...error && { error },
      ...largeValue && { omittedBytes: largeValue.bytes },
      value: parse(step.value),
      signals: step.signals ?? [],
      children: step.children?.map((child) => publicChildOf(child, parse)) ?? [],
    })),
    signals: signals.map((signal) => ({ ...signal, value: parse(signal.value) })),
    ...lifetime && { lifetime: { ...lifetime, state: parse(lifetime.state) } },
  };
}
