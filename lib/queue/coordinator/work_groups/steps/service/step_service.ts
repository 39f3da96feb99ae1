/** This module serves the methods that store steps, send signals, deliver notices and show timelines. */

import { toTrilogError, TrilogError } from "../../../../../base/errors.ts";
import {
  CHILD_TIMEOUTS_LEVEL,
  levelTooLowError,
  REPAIRABLE_CHILDREN_LEVEL,
  WORKFLOWS_LEVEL,
} from "../../../../../base/levels.ts";
import { visible } from "../../../../../base/text/visible.ts";
import { stepKeyOf } from "../../../../client/workers/idempotency_key.ts";
import { formatJobAddress } from "../../../../client/jobs/job_address.ts";
import {
  bytesOfAllSent,
  childHeaderIn,
  childTokenOf,
  clippedStepError,
  deliverNoticesMethod,
  hasChildTimeout,
  jobTimelineMethod,
  MAX_DELAY_MS,
  MAX_RESULT_BYTES,
  MAX_SIGNALS,
  noSuchWorkGroup,
  problemOfStepName,
  type ResponseOf,
  retentionConflict,
  signalJobMethod,
  type SignalRequest,
  type StepRequest,
  type StepResponse,
  storeStepsMethod,
  WAKE_SIGNAL,
} from "../../../../protocol/mod.ts";
import { inQueueTerms, queueKindOf } from "../../../../protocol/jobs/queue_terms.ts";
import type { GroupMachine, SharePartition } from "../../../machine.ts";
import { problemOfJson } from "../../results/result_batch.ts";
import { bytesOfEnding, stepNamed } from "../job_record.ts";
import type { ChildOrigin } from "../step_batch.ts";
import { isUnfinished, ownerOf } from "../step_context.ts";
import { actionOf, FENCED, refused } from "../step_tracker.ts";
import { timelinePage } from "../step_views.ts";
import { serveChildStates, withDeadChildren } from "./child_states.ts";
import { type GroupCall, groupHandler, type JobServiceOptions } from "../../service/group_call.ts";
import { locateJob } from "../../results/job_status_service.ts";
import { relevantNotices } from "./relevant_notices.ts";
import { keyOfStoredJob, readJob, withOriginsOfSave, withOriginsOfSender } from "./sender_keys.ts";
import { messageWith, type SentMessages, stepsDisabledError } from "./sent_messages.ts";
import { bytesOfValue, FIELD_BYTES, withSpace } from "./step_space.ts";

export interface StepServiceOptions extends JobServiceOptions {
  readonly sentMessages: SentMessages;
}

/** A request that has passed its checks, or else the response to it. */
type CheckedStep = { request: StepRequest; origin: ChildOrigin | null } | StepResponse;

/** A response ends once its values have this many characters, so that it fits into a frame. */
const RESPONSE_CHARACTERS = 256 * 1024;

export function serveSteps(options: StepServiceOptions): void {
  const handle = groupHandler(options);
  handle(storeStepsMethod, async (group, { steps }) => {
    requireToStore(group, steps);
    const checked = await Promise.all(steps.map((step) => checkedStep(options, group, step)));
    const responses = await Promise.all(
      checked.map((one) => "status" in one ? one : store(group, one.request, one.origin)),
    );
    let characters = 0;
    const end = responses.findIndex(({ value, error, failure }) =>
      (characters += (value ?? (error ?? failure)?.message ?? "").length) > RESPONSE_CHARACTERS
    );
    return { steps: end < 0 ? responses : responses.slice(0, Math.max(1, end)) };
  });
  handle(signalJobMethod, (group, request) => signalJob(options, group, request));
  handle(jobTimelineMethod, async (group, { address, from }) => {
    await group.coordinator.confirmLeadership();
    const context = group.current();
    const { machine } = group.partition;
    const owner = address.raftGroupId === null
      ? ownerOf(machine, { ...address, group: group.name })
      : context.group.sharePartitions.get(address.raftGroupId);
    const record = owner && machine.records.get(owner.number, address.offset);
    const page = timelinePage(record, from, context);
    return await withDeadChildren(options.client, { ...address, group: group.name }, record, page);
  });
  serveChildStates(options);
  options.handle(deliverNoticesMethod, async (partition, { notices }) => {
    const { steps, registration } = await options.coordinatorOf(partition);
    const follower = { client: options.client, machine: partition.machine, registration };
    const relevant = await relevantNotices(follower, notices, partition.replica.level);
    const bytes = relevant.reduce((sum, { ending }) => sum + bytesOfEnding(ending), 0);
    if (relevant.length > 0) await withSpace(partition, bytes, () => steps.applyNotices(relevant));
    return {};
  }, "peers");
}

function store(
  { partition, coordinator }: GroupCall,
  request: StepRequest,
  origin: ChildOrigin | null,
): Promise<StepResponse> {
  const { sharePartition, offset, name, value, messages } = request;
  const isRepeated = stepNamed(partition.machine.records.get(sharePartition, offset), name);
  // A value beyond the limit makes its job dead, and is not stored.
  const valueBytes = Math.min(
    bytesOfValue(value ?? request.error?.message ?? null),
    MAX_RESULT_BYTES,
  );
  const bytes = (isRepeated ? 0 : FIELD_BYTES) + valueBytes + bytesOfAllSent(messages);
  const store = () => coordinator.steps.store(request, origin);
  return withSpace(partition, bytes, store, bytesOfAllSent(messages) > 0).catch(
    (thrown) => {
      const error = toTrilogError(thrown);
      if (error.code !== "disk_full") throw thrown;
      return refused(error.code, messageWith(actionOf(request), error));
    },
  );
}

/** Throws unless the caller may consume the topics of the jobs, or the group's if it names none. */
function requireToStore(group: GroupCall, steps: readonly StepRequest[]): void {
  const numbers = new Set(steps.map(({ sharePartition }) => sharePartition));
  const topics = group.partition.machine.sharePartitionsOf(group.name)
    .filter(({ number }) => numbers.has(number)).map(({ topic }) => topic);
  if (topics.length === 0) group.requireToConsume();
  else group.permissions.requireConsume(topics);
}

async function checkedStep(
  options: StepServiceOptions,
  group: GroupCall,
  given: StepRequest,
): Promise<CheckedStep> {
  const { machine } = group.partition;
  const { principal } = group.call;
  const { sharePartition, offset, kind, name } = given;
  const owner = machine.sharePartition(sharePartition);
  if (owner?.group !== group.name) return FENCED;
  const nameProblem = problemOfStepName(name);
  if (nameProblem !== null) return refused("invalid_argument", `Cannot use a step: ${nameProblem}`);
  const action = actionOf(given);
  try {
    if (!machine.group(group.name)!.settings.steps) throw stepsDisabledError(action, group.name);
    const request = normalized(given, action);
    const isRepeated = stepNamed(machine.records.get(sharePartition, offset), name) !== undefined;
    if (isRepeated && !request.sendsWithSave) {
      return { request: { ...request, messages: [], error: null }, origin: null };
    }
    requireOptions(options, group, request, action);
    await requireRetention(options, group, owner, request, action);
    if (kind === "step" && request.messages.length === 0) return { request, origin: null };
    const messages = await options.sentMessages.accepted(principal, request.messages, action);
    if (kind === "step" || kind === "cursor") {
      const marked = kind === "step"
        ? await withOriginsOfSender(
          options.client,
          group,
          request,
          name,
          messages,
          request.messages,
        )
        : await withOriginsOfSave(options.client, group, request, messages);
      return { request: { ...request, messages: marked }, origin: null };
    }
    if (kind !== "children") return { request: { ...request, messages }, origin: null };
    const origin = await originOf(options, machine, owner, request);
    await options.sentMessages.requireChildGroups(principal, messages, origin.isUnderKey, action);
    return { request: { ...request, messages }, origin };
  } catch (thrown) {
    const error = toTrilogError(thrown);
    // The message of a job that was cancelled while it ran may have been deleted already.
    if (error.code === "offset_out_of_range" && !isUnfinished(owner, offset)) return FENCED;
    const code = error.retryable ? "unavailable" : error.code;
    return refused(code, inTermsOfJobs(owner, given, messageWith(action, error)));
  }
}

/** Names the queues of a job and its children, because workers pass a refusal on as it is. */
function inTermsOfJobs(owner: SharePartition, { messages }: StepRequest, refusal: string): string {
  const topicsByGroup = new Map(messages.map(({ childGroup, topic }) => [childGroup, topic]));
  let text = refusal;
  for (const [group, topic] of topicsByGroup.set(owner.group, owner.topic)) {
    const kind = group === null ? null : queueKindOf(group, [topic]);
    if (kind !== null) text = inQueueTerms(kind, group!, text);
  }
  return text;
}

/** Returns a request without the fields that its kind does not use. Throws `invalid_argument`. */
function normalized(request: StepRequest, action: string): StepRequest {
  const { kind, forMs, untilMs, signals, messages } = request;
  const invalid = (reason: string) => new TrilogError("invalid_argument", `${action}: ${reason}`);
  const hasDeadline = kind !== "step" && kind !== "cursor";
  if (kind === "sleep" && (forMs ?? untilMs) === null) throw invalid("a sleep needs a duration");
  if (kind === "signal" && (signals.length === 0 || signals.length > MAX_SIGNALS)) {
    throw invalid(`a wait accepts 1 to ${MAX_SIGNALS} signals`);
  }
  const problem = signals.map(problemOfStepName).find((one) => one !== null);
  if (problem !== undefined) throw invalid(`a signal is invalid, because ${problem}`);
  if (messages.some(({ childGroup }) => (childGroup !== null) !== (kind === "children"))) {
    throw invalid("a child needs a group, and no other message has one");
  }
  const sendsWithSave = kind === "cursor" && request.sendsWithSave;
  if (sendsWithSave && request.sequence === 0) {
    throw invalid("a save with messages needs a sequence, or its repetition would send them again");
  }
  const error = kind === "step" && request.error ? clippedStepError(request.error) : null;
  const isSuccess = kind === "step" && error === null;
  return {
    ...request,
    sendsWithSave,
    error,
    repairable: kind === "children" && request.repairable,
    reportsPermanent: kind === "children" && request.reportsPermanent,
    restartsTimeout: !hasDeadline && request.restartsTimeout,
    value: isSuccess || kind === "cursor" ? request.value : null,
    runMs: kind === "step" ? request.runMs : 0,
    forMs: hasDeadline ? forMs : null,
    untilMs: hasDeadline ? untilMs : null,
    signals: kind === "signal" ? signals : [],
    messages: isSuccess || kind === "children" || sendsWithSave ? messages : [],
  };
}

/** The coordinator partition reaches a level shortly after the cluster, and the worker then tries again. */
function requireOptions(
  { clusterLevel }: StepServiceOptions,
  { partition: { replica } }: GroupCall,
  request: StepRequest,
  action: string,
): void {
  const option = laterOptionOf(request);
  if (option === null || replica.level >= option.needed) return;
  const { needed, act, feature } = option;
  const level = clusterLevel() ?? needed;
  if (level >= needed) {
    throw new TrilogError("unavailable", `${action}: the group is being upgraded`);
  }
  throw levelTooLowError(act, needed, level, feature);
}

/** Returns the option of a request that needs the highest feature level, or null if it has none. */
function laterOptionOf(request: StepRequest) {
  const ofChildren = (needed: number, feature: string) => ({
    needed,
    act: "create children",
    feature,
  });
  if (request.error !== null) {
    return { needed: WORKFLOWS_LEVEL, act: "store the failure of a step", feature: "that" };
  }
  if (request.reportsPermanent) {
    return ofChildren(WORKFLOWS_LEVEL, "reporting their permanent failures");
  }
  if (request.repairable) return ofChildren(REPAIRABLE_CHILDREN_LEVEL, "the option repairable");
  return hasChildTimeout(request) ? ofChildren(CHILD_TIMEOUTS_LEVEL, "their timeout") : null;
}

/** Throws if a wait is too long, or if retention could delete the job's message during it. */
async function requireRetention(
  { client }: StepServiceOptions,
  { coordinator, partition: { replica } }: GroupCall,
  { topic }: SharePartition,
  request: StepRequest,
  action: string,
): Promise<void> {
  const nowMs = replica.time.nowMs();
  const waitMs = request.forMs ?? (request.untilMs ?? 0) - nowMs;
  if (waitMs <= 0) return;
  const ageMs = Math.max(0, nowMs - (coordinator.steps.timestampOf(request) || nowMs));
  const conflict = waitMs > MAX_DELAY_MS
    ? "a wait lasts at most 100 years"
    : retentionConflict(await client.topic(topic), Math.ceil(ageMs + waitMs));
  if (conflict !== null) throw new TrilogError("invalid_argument", `${action}: ${conflict}`);
}

/** Reads the parent's message, from which the keys of its children derive. */
async function originOf(
  { client }: StepServiceOptions,
  machine: GroupMachine,
  owner: SharePartition,
  request: StepRequest,
): Promise<ChildOrigin> {
  const { offset, name } = request;
  const { group } = owner;
  const record = await readJob(client, owner, offset);
  if (record === undefined) {
    const message = "Cannot read the parent: retention has deleted its message";
    throw new TrilogError("offset_out_of_range", message);
  }
  const holdsKey = record.key !== null && (machine.group(group)?.settings.ordered ?? false);
  return {
    token: childTokenOf(client.newRequestId(), request),
    idempotencyKey: stepKeyOf(keyOfStoredJob(owner, record), name),
    isUnderKey: holdsKey || (childHeaderIn(record.headers, group)?.isUnderKey ?? false),
  };
}

async function signalJob(
  options: StepServiceOptions,
  group: GroupCall,
  request: SignalRequest,
): Promise<ResponseOf<typeof signalJobMethod>> {
  const { name: groupName, partition, coordinator, call: { principal, signal } } = group;
  const { name, value, requestId } = request;
  const { machine } = partition;
  const mayProduce = (topic: string) => options.access.allows(principal, "produce", topic);
  const topics = machine.sharePartitionsOf(groupName).map(({ topic }) => topic);
  const topic = request.address?.topic ?? topics.find(mayProduce) ?? topics[0];
  if (topic === undefined) throw noSuchWorkGroup(groupName);
  options.access.authorize(principal, "produce", topic);
  const problem = problemOfStepName(name);
  if (problem !== null) {
    throw new TrilogError("invalid_argument", `Cannot send a signal: ${problem}`);
  }
  const action = `Cannot send signal ${visible(name)}`;
  const valueProblem = value === null ? null : problemOfJson(value, MAX_RESULT_BYTES);
  if (valueProblem !== null) throw new TrilogError("value_too_large", `${action}: ${valueProblem}`);
  if (!group.context().group.settings.steps) throw stepsDisabledError(action, groupName);
  const current = () => group.context();
  const lookup = {
    ...options,
    coordinator,
    signal,
    current,
    mayRead: mayProduce,
    isForSignal: true,
  };
  const job = await locateJob(lookup, request);
  if (job === null) return { job, outcome: "finished" };
  options.access.authorize(principal, "produce", job.topic);
  if (name === WAKE_SIGNAL) options.access.authorize(principal, "consume", job.topic);
  // A backup could otherwise lack this signal, and have the later step of the job that sent it.
  return await coordinator.pauses.leases.whenResumed(async () => {
    if (machine.outbox.withheld.topics.has(job.topic)) {
      const reason = "its topic is closed until `trilog cluster restore` has finished";
      throw new TrilogError("unavailable", `${action}: ${reason}`);
    }
    const owner = machine.group(groupName)?.sharePartitions.get(job.raftGroupId);
    if (owner === undefined || job.offset >= owner.table.next) {
      const reason = `group ${groupName} has not read job ${
        formatJobAddress(job)
      } yet. Try again later`;
      throw new TrilogError("unavailable", `${action}: ${reason}`);
    }
    partition.requireSpace("send a signal to", value?.length ?? 0);
    const write = { sharePartition: owner.number, offset: job.offset, name, value, requestId };
    return { job, outcome: await coordinator.steps.signal(write) };
  });
}
