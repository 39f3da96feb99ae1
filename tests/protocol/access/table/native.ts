/**
 * This module lists the permission rows for trilog's own protocol, which cover every method that a
 * manager or a broker serves.
 */

import * as t from "../../../../lib/base/encoding/codec.ts";
import { errorFromWire, toTrilogError, type WireError } from "../../../../lib/base/errors.ts";
import { raftViewMethod } from "../../../../lib/consensus/node/raft_view.ts";
import { brokerDelegatedMethod } from "../../../../lib/protocol/access/delegation.ts";
import { releaseMethod } from "../../../../lib/broker/recovery/rebuilding.ts";
import { DEFAULT_WORK_SETTINGS } from "../../../../lib/coordinator/jobs/work_rules.ts";
import { changeManagersMethod } from "../../../../lib/manager/change_managers.ts";
import { levelMethod } from "../../../../lib/manager/cluster_level.ts";
import * as protocol from "../../../../lib/protocol/mod.ts";
import {
  confirmMethod,
  consumerPositionMethod,
  deleteConsumerMethod,
  dequeueMethod,
  holdMethod,
} from "../../../../lib/protocol/registrations/broker_methods.ts";
import {
  registerMethod,
  registrationMethod,
  retireConsumerMethod,
  unregisterMethod,
} from "../../../../lib/protocol/registrations/manager_methods.ts";
import { MANAGERS_GROUP } from "../../../../lib/server/stored_commands.ts";
import { joinRequest, type UserSession } from "../secured_cluster.ts";
import * as objects from "./objects.ts";
import { type Given, type Needs, requestOf, type Row, rowFor, type RowOptions } from "./row.ts";
import {
  restoreKeysMethod,
  saveKeysMethod,
} from "../../../../lib/protocol/backups/store_backups.ts";
import { storeCommands, storeQueries } from "../../../../lib/protocol/store_format.ts";
import {
  findOutcomeMethod,
  storeOutcomeMethod,
} from "../../../../lib/protocol/request_outcomes.ts";

/** The fields that {@link row} fills in unless the request has them. */
type Filled = "requestId" | "raftGroupId" | "epoch" | "asker";
type Fields<Request> = Request extends object ? Omit<Request, Filled> & Partial<Request> : Request;

/**
 * Returns the row for a method. A coordinator method is sent to the coordinator of its `group` or
 * `id`. Any other broker method is sent to partition 0 of `orders`.
 */
function row<Request, Reply>(
  needs: Needs,
  method: protocol.Method<Request, Reply>,
  given: Given<Fields<NoInfer<Request>>>,
  options: RowOptions<Reply> = {},
): Row {
  return {
    ...rowFor(method.name, needs, options),
    async run(user) {
      const request = completed(method.name, await requestOf(given, user), user) as Request;
      try {
        const response = await user.ask(method, request);
        return { isDenied: options.shows?.(response) === false, response: "an answer" };
      } catch (thrown) {
        const { code, message } = toTrilogError(thrown);
        const isDenied = code === "not_authorized" || code === "unauthorized";
        return { isDenied, response: `${code}: ${message}` };
      }
    },
  };
}

function completed(method: string, fields: unknown, { cluster }: UserSession): unknown {
  if (fields === null) return null;
  const { group, id } = fields as { readonly group?: string; readonly id?: string | null };
  const isOfCoordinator = /^(groups|transactions)\./.test(method);
  const partition = isOfCoordinator
    ? cluster.coordinatorOf(group ?? id ?? "")
    : cluster.partition();
  // Only a server may name the caller, so this claim must have no effect.
  const asker = { kind: "peer", user: "", from: "a server" };
  return { requestId: cluster.newName(), ...partition, asker, ...fields as object };
}

/** Returns the row for a method that only servers may call. */
function internal(name: string): Row {
  return row("server", protocol.readMethod(name, t.packed, t.packed), null);
}

const { topic } = objects;
const CLUSTER = "admin *";
const INSPECT = "inspect orders";
const CONSUME = "consume orders";
const LACKS_CONSUME = "lacks the consume permission for orders";
const ADMIN = "admin orders";
const linearizable = { consistency: "linearizable" } as const;
const settings = { retentionBytes: 0, retentionMs: 0 };
const unchanged = { retentionBytes: null, retentionMs: null };
const deadlineMs = 1_000;
const OWN_TOPICS = "all topics of the group";

const newTopic = async (user: UserSession) => {
  return { name: await objects.missingTopic(user), partitions: 1, settings, options: [] };
};
const scratchTopic = async (user: UserSession) => {
  const name = await objects.scratchTopic(user);
  return { name, ...unchanged, partitions: null, options: [], ifChecksum: null };
};
const otherUser = ({ cluster }: UserSession) => {
  return { user: "x", verifiers: cluster.verifiers("x"), grants: [] };
};
const consumer = async (user: UserSession) => {
  return { kind: "consumer", id: await objects.registration(user, "consumer"), topic } as const;
};

const clusterRows: readonly Row[] = [
  row("login", protocol.metadataMethod, { topics: null, ...linearizable }),
  row("login", protocol.metadataUpdateMethod, {
    topics: [],
    knownVersion: 0,
    changesSince: 0,
    ...linearizable,
  }),
  row("login", protocol.clusterStatusMethod, linearizable),
  row("login", protocol.topicOptionsMethod, linearizable),
  row("login", protocol.historyMethod, { afterMs: 0 }),
  row("login", protocol.whoamiMethod, linearizable),
  row("login", protocol.metricsMethod, { asker: "a" }),
  row("login", protocol.leadersMethod, { groups: [] }),
  row("login", protocol.silentServersMethod, { known: [], maxWaitMs: 0 }),
  row("login", protocol.readMethod("group.status", t.packed, t.packed), null),
  row(CLUSTER, raftViewMethod, async (user) => {
    await objects.entryWithText(user);
    return { group: MANAGERS_GROUP, after: 0 };
  }, {
    note: "the text of the managers' entries; `consume` for those of a partition",
    shows: (view) => view!.entries.some(({ text }) => text.includes(topic)),
  }),
  row("admin fresh", protocol.createTopicMethod, newTopic),
  row("admin fresh", protocol.createConfiguredTopicMethod, newTopic),
  row("admin fresh", protocol.createAssignedTopicMethod, async (user) => ({
    ...await newTopic(user),
    assignments: [["s1"]],
  })),
  row("admin scratch", protocol.addAssignedPartitionsMethod, async (user) => {
    const name = await objects.scratchTopic(user);
    const { partitions } = await user.cluster.root.client.topic(name);
    return { name, partitions: partitions.length + 1, assignments: [["s1"]] };
  }),
  row("admin scratch", protocol.alterTopicMethod, scratchTopic),
  row("admin scratch", protocol.configureTopicMethod, scratchTopic),
  row("admin scratch", protocol.deleteTopicMethod, scratchTopic),
  row(CLUSTER, protocol.movePartitionMethod, { topic, partition: 0, brokers: ["s1"] }),
  row(CLUSTER, protocol.drainBrokerMethod, { broker: "s1", draining: false }),
  row(CLUSTER, protocol.removeBrokerMethod, { broker: "s2" }),
  row(CLUSTER, protocol.recoverPartitionMethod, {
    ...{ topic, partition: 0, epoch: 1 },
    ...{ survivor: "s", endOffset: 0, quorums: [] },
  }),
  row(CLUSTER, protocol.rebalanceMethod, null),
  row(CLUSTER, protocol.dryRunMethod, { move: null, drain: null, rebalance: true }),
  row(CLUSTER, protocol.setLeaderRackMethod, { rack: null, isOff: false }),
  row(CLUSTER, protocol.setReplicaCountMethod, { count: 3 }),
  row(CLUSTER, changeManagersMethod, {
    ...{ action: "remove", name: "s2" } as const,
    ...{ address: null, replaces: null, deadlineMs },
  }),
  row(CLUSTER, levelMethod, { raise: true, deadlineMs }),
  row(CLUSTER, protocol.addUserMethod, otherUser),
  row(CLUSTER, protocol.setPasswordMethod, otherUser, { note: "a login for one's own password" }),
  row(CLUSTER, protocol.grantMethod, {
    user: "x",
    grant: { right: "admin", topics: "*" },
    granted: true,
  }),
  row(CLUSTER, protocol.removeUserMethod, { user: "x" }),
  row(CLUSTER, protocol.userKeyMethod, { user: "root" }, { note: "a login for one's own key" }),
  row(CLUSTER, protocol.listUsersMethod, linearizable),
  row(CLUSTER, protocol.auditMethod, linearizable),
  row(CLUSTER, protocol.userDirectoryMethod, { knownVersion: 0, maxWaitMs: 0 }),
  row(CONSUME, registerMethod, { topic, kind: "consumer", partition: null }, {
    note: "a consumer",
  }),
  row("produce orders", registerMethod, { topic, kind: "producer", partition: null }, {
    note: "a producer",
  }),
  row("admin fresh", registerMethod, async (user) => {
    return { topic: await objects.missingTopic(user), kind: "producer", partition: null } as const;
  }, { note: "a producer that creates its topic" }),
  row(CONSUME, registrationMethod, consumer, { note: "`produce` for a producer" }),
  row(CONSUME, unregisterMethod, consumer, { note: "`produce` for a producer" }),
  row(CONSUME, retireConsumerMethod, consumer),
];

/**
 * Returns the rows for a method that managers serve directly and coordinators serve inside
 * `groups.request`.
 */
function groupRows<Request extends { readonly group: string }, Reply>(
  needs: Needs,
  method: protocol.Method<Request, Reply>,
  given: (user: UserSession) => Request | Promise<Request>,
  note = "",
): Row[] {
  const enveloped = async (user: UserSession) => {
    const inner = await given(user);
    const request = method.request.encode(inner);
    return {
      ...user.cluster.coordinatorOf(inner.group),
      method: method.name,
      request,
      maxWaitMs: 0,
    };
  };
  const inside = [`with \`${method.name}\``, note].filter(Boolean).join(": ");
  return [
    row(needs, method, given as unknown as Given<Fields<Request>>, { note }),
    row(needs, protocol.groupRequestMethod, enveloped, { note: inside }),
  ];
}

const consumerGroupRows: readonly Row[] = [
  row("login", protocol.listGroupsMethod, linearizable, { note: "names, topics and counts" }),
  row(CONSUME, protocol.createCoordinatorTopicMethod, { topics: [topic] }, {
    alternative: "produce",
  }),
  ...groupRows(CONSUME, protocol.joinGroupMethod, ({ cluster }) => {
    return joinRequest(cluster.newName(), "m", [topic]);
  }),
  ...groupRows(CONSUME, protocol.joinGroupMethod, async (user) => {
    return joinRequest((await objects.consumerGroup(user)).group, "newcomer", []);
  }, `without topics: ${OWN_TOPICS}`).map((one) => ({
    ...one,
    denial: "lacks the consume permission",
  })),
  ...groupRows("consume any", protocol.joinGroupMethod, ({ cluster }) => {
    return joinRequest(cluster.newName(), "m", []);
  }, "a new group, without topics"),
  ...groupRows(CONSUME, protocol.groupHeartbeatMethod, async (user) => {
    const beat = { generation: 0, released: [], maxWaitMs: 0, instance: null };
    return { ...await objects.consumerGroup(user), ...beat };
  }, "the member's topics"),
  ...groupRows(CONSUME, protocol.leaveGroupMethod, objects.consumerGroup, "the member's topics"),
  ...groupRows(
    CONSUME,
    protocol.describeGroupMethod,
    objects.consumerGroup,
    "one topic of the group; shows the members of the user's topics",
  ),
  row(CONSUME, protocol.reserveGenerationMethod, { topic, group: "billing" }),
  row(CONSUME, protocol.deleteGroupMethod, objects.consumerGroup, { note: OWN_TOPICS }),
  row("server", protocol.groupRequestMethod, {
    method: protocol.deleteGroupMethod.name,
    request: null,
    maxWaitMs: 0,
  }, { note: "with a method that managers note in the audit log" }),
];

const sharePartition = {
  topic,
  partition: 0,
  first: 0,
  finished: 0,
  lost: 0,
  jobs: [],
  totals: null,
  backlogEnd: 0,
};
const workGroup = async (user: UserSession) => {
  const group = await objects.workGroup(user);
  return { group, topic, partition: 0, offset: 0, partitionRefs: [], act: "drop" } as const;
};
const settingsOnly = async (user: UserSession) => ({
  group: await objects.settingsOnlyGroup(user),
});
const worker = {
  ...{ worker: "w", client: "test", partitionRefs: null, fromEnd: false, results: [], leased: [] },
  ...{ settings: protocol.UNCHANGED_SETTINGS, sequence: 0, maxJobs: 0, maxBytes: 0, maxWaitMs: 0 },
  ...{
    immediate: null,
    progress: null,
    knowsSteps: true,
    isLibrary: false,
    knowsFailures: false,
    version: 0,
  },
};

const workGroupRows: readonly Row[] = [
  row(CONSUME, protocol.workMethod, { ...worker, group: "mail", topics: [topic] }),
  row("consume *", protocol.workMethod, { ...worker, group: "unused", topics: [] }, {
    note: "settings of a group without topics",
  }),
  row(CONSUME, protocol.identifiedWorkMethod, { ...worker, group: "mail", topics: [topic] }),
  row(CONSUME, protocol.versionedWorkMethod, { ...worker, group: "mail", topics: [topic] }),
  row(INSPECT, protocol.describeWorkMethod, workGroup, { note: OWN_TOPICS }),
  row("inspect any", protocol.describeWorkMethod, settingsOnly, { note: "a group without topics" }),
  row(CONSUME, protocol.traceJobMethod, workGroup, { note: OWN_TOPICS }),
  row(CONSUME, protocol.reportProximityMethod, async (user) => {
    return { ...await workGroup(user), worker: "w", near: [] };
  }, { note: OWN_TOPICS }),
  row(CONSUME, protocol.claimDeathMethod, async (user) => {
    return { ...await workGroup(user), topics: [], version: 0 };
  }, { note: OWN_TOPICS }),
  row(CONSUME, protocol.saveSharePartitionMethod, async (user) => {
    return { ...await workGroup(user), knowsSteps: true };
  }, { note: OWN_TOPICS }),
  row(CONSUME, protocol.resetWorkMethod, workGroup, { note: OWN_TOPICS }),
  row(CONSUME, protocol.deadJobsMethod, workGroup, { note: OWN_TOPICS }),
  row(CONSUME, protocol.deleteWorkMethod, workGroup, { note: OWN_TOPICS }),
  row("consume *", protocol.deleteWorkMethod, settingsOnly, { note: "a group without topics" }),
  row(INSPECT, protocol.jobCountsMethod, workGroup, { note: OWN_TOPICS }),
  row(CONSUME, protocol.listKeysMethod, async (user) => ({ ...await workGroup(user), limit: 1 }), {
    note: OWN_TOPICS,
  }),
  row(INSPECT, protocol.deadLetterLagMethod, workGroup, { note: OWN_TOPICS }),
  row(INSPECT, protocol.listJobCountsMethod, workGroup, {
    note: OWN_TOPICS,
    shows: ({ groups }) => groups.some(({ topics }) => topics.includes(topic)),
  }),
  row(INSPECT, protocol.listWorkMethod, workGroup, {
    note: OWN_TOPICS,
    shows: ({ groups }) => groups.some(({ topics }) => topics.includes(topic)),
  }),
];

const jobRequest = async (user: UserSession) => ({
  ...await workGroup(user),
  ...{ state: null, error: null, after: null, limit: 1, from: 0, isPaused: false },
  ...{
    action: "retry" as const,
    skipsOriginals: false,
    skipsReported: false,
    force: false,
    always: false,
    jobs: [],
    page: { texts: [], records: [], results: [], ids: [], unrecordedUntilMs: null },
    sharePartition: 0,
  },
});
const keyRequest = async (user: UserSession) => (
  { ...await jobRequest(user), key: new Uint8Array(1), withoutErrors: false, cursor: null }
);
const unchangedGroup = {
  ...{ settings: protocol.UNCHANGED_SETTINGS, limits: protocol.UNCHANGED_LIMITS },
  ...{ ifMissing: false, defaultKeepResultsMs: 0 },
};

const searchRequest = async (user: UserSession) => ({
  ...await workGroup(user),
  filter: protocol.ANY_JOB,
  before: 1,
  from: 0,
  limit: 1,
  partitionId: "p/1/0",
  nextSequence: null,
  evictedResults: 0,
});

const jobRows: readonly Row[] = [
  row(CONSUME, protocol.beginSearchMethod, workGroup, {
    note: "without a group, it also names the groups that the user may only inspect",
  }),
  row(CONSUME, protocol.searchUnfinishedMethod, searchRequest, { note: OWN_TOPICS }),
  row(CONSUME, protocol.searchResultsMethod, searchRequest, { note: OWN_TOPICS }),
  row(INSPECT, protocol.listJobsMethod, jobRequest, { note: OWN_TOPICS }),
  row(INSPECT, protocol.getJobMethod, jobRequest, { note: OWN_TOPICS }),
  row(INSPECT, protocol.jobStatusMethod, async (user) => ({
    ...await workGroup(user),
    ...{ address: null, id: "a", until: "end" as const, knownVersion: null, maxWaitMs: 0 },
  }), { note: OWN_TOPICS }),
  row(INSPECT, protocol.listResultsMethod, async (user) => {
    return { ...await workGroup(user), outcome: null, before: null, limit: 1 };
  }, { note: OWN_TOPICS }),
  row(
    CONSUME,
    protocol.storeStepsMethod,
    async (user) => ({ ...await workGroup(user), steps: [] }),
    {
      note:
        "`produce` for the topics of messages and children, and `inspect` for those of children",
    },
  ),
  row("produce orders", protocol.signalJobMethod, async (user) => (
    { ...await workGroup(user), address: null, id: "a", name: "go", value: null, signalId: null }
  ), { note: "the topic of the job; also `consume` for the signal `trilog-wake`" }),
  row(INSPECT, protocol.jobTimelineMethod, async (user) => (
    {
      ...await workGroup(user),
      address: { topic, partition: 0, offset: 0, raftGroupId: null },
      from: 0,
    }
  ), { note: OWN_TOPICS }),
  row(CONSUME, protocol.uploadValueMethod, async (user) => ({
    ...await workGroup(user),
    job: { sharePartition: 0, offset: 0, delivery: 0 },
    value: { name: "page", id: "v", bytes: 1 },
    from: 0,
    piece: new Uint8Array(1),
  }), { note: "the topic of the job" }),
  row(INSPECT, protocol.readValuesMethod, async (user) => ({
    ...await workGroup(user),
    job: null,
    address: { topic, partition: 0, offset: 0, raftGroupId: null },
    values: [],
    from: 0,
    maxBytes: 1,
  }), { note: OWN_TOPICS }),
  row(INSPECT, protocol.jobVersionsMethod, jobRequest, { note: OWN_TOPICS }),
  row(INSPECT, protocol.jobStatisticsMethod, jobRequest, { note: OWN_TOPICS }),
  row(INSPECT, protocol.selectJobsMethod, jobRequest, { note: OWN_TOPICS }),
  row(INSPECT, protocol.selectJobsWithoutErrorsMethod, jobRequest, { note: OWN_TOPICS }),
  row(CONSUME, protocol.listJobsByKeyMethod, keyRequest, { note: OWN_TOPICS }),
  row(CONSUME, protocol.selectJobsByKeyMethod, keyRequest, { note: OWN_TOPICS }),
  row(CONSUME, protocol.changeJobsMethod, jobRequest, { note: OWN_TOPICS }),
  row(CONSUME, protocol.retireJobsMethod, jobRequest, { note: OWN_TOPICS }),
  row(CONSUME, protocol.pauseWorkMethod, jobRequest, { note: OWN_TOPICS }),
  row(CONSUME, protocol.saveFailuresMethod, jobRequest, { note: OWN_TOPICS }),
  row(ADMIN, protocol.restoreFailuresMethod, jobRequest),
  row(CONSUME, protocol.saveResultsMethod, jobRequest, { note: OWN_TOPICS }),
  row(CONSUME, protocol.saveIdsMethod, jobRequest, { note: OWN_TOPICS }),
  row(ADMIN, protocol.restoreResultsMethod, jobRequest, { note: OWN_TOPICS }),
  row(CONSUME, protocol.configureWorkMethod, async (user) => {
    return { ...await workGroup(user), ...unchangedGroup, topics: [] };
  }, { note: `${OWN_TOPICS}, and \`produce\` for its dead letters and a new history` }),
  row(
    "consume *",
    protocol.configureWorkMethod,
    { ...unchangedGroup, group: "unused", topics: [] },
    {
      note: "a group without topics",
    },
  ),
];

const producer = { producerId: 1, producerEpoch: 0 };
const position = { offset: 0, metadata: null, leaderEpoch: null };
const OWNER = "and ownership of the id";

const transactionRows: readonly Row[] = [
  row("produce any", protocol.beginProducerMethod, ({ cluster }) => {
    return { id: cluster.newName(), timeoutMs: 1_000, former: null };
  }, { note: OWNER }),
  row(
    "produce any",
    protocol.addParticipantsMethod,
    { id: "a", ...producer, partitions: [], groups: [] },
    {
      note: `groups; ${OWNER}`,
    },
  ),
  {
    ...row("produce orders", protocol.addParticipantsMethod, {
      ...{ id: "a", ...producer },
      ...{ partitions: [{ topic, partition: 0 }], groups: [] },
    }, { note: `partitions; ${OWNER}` }),
    denial: "lacks the produce permission",
  },
  row("produce any", protocol.endTransactionMethod, {
    ...{ id: "a", ...producer },
    ...{ commit: true, renew: false },
  }, { note: OWNER }),
  row(CONSUME, protocol.transactionOffsetsMethod, ({ cluster }) => {
    const partitionRef = { topic, partition: 0, raftGroupId: cluster.partition().raftGroupId };
    const offsets = [{ partitionRef, born: 0, generation: 1, member: "m", ...position }];
    return { ...producer, group: "billing", offsets };
  }),
  row(CLUSTER, protocol.transactionalIdsMethod, async (user) => {
    return { id: await objects.foreignTransactionalId(user) };
  }, { note: "the ids of other users", shows: ({ ids }) => ids.length > 0 }),
];

const claim = { group: "billing", generation: 1, born: 1, member: "m", ...position };
const batch = new Uint8Array(0);

const partitionRows: readonly Row[] = [
  row("produce orders", protocol.produceMethod, { batch, acks: "quorum" }),
  row(CONSUME, protocol.fetchMethod, {
    ...{ offset: 0, maxBytes: 1, minBytes: 0, maxWaitMs: 0 },
    isolation: "committed",
  }),
  row(CONSUME, protocol.fetchWithoutZstdMethod, {
    ...{ offset: 0, maxBytes: 1, minBytes: 0, maxWaitMs: 0 },
    isolation: "committed",
  }),
  row(CONSUME, protocol.searchMethod, {
    ranges: [{ from: 0, to: 1 }],
    filter: protocol.ANY_JOB,
    history: null,
    textMatches: [],
    limit: 1,
  }),
  row(CONSUME, protocol.fetchRangesMethod, { ranges: [{ from: 0, to: 1 }], maxBytes: 1 }),
  {
    ...row(INSPECT, protocol.listOffsetsMethod, { at: "latest", timeMs: 0 }),
    denial: LACKS_CONSUME,
  },
  { ...row(INSPECT, protocol.lostOffsetsMethod, {}), denial: LACKS_CONSUME },
  row(CONSUME, protocol.traceMethod, { offset: 0, producerId: 1 }),
  row(CONSUME, protocol.compactedMethod, {}),
  row(CONSUME, protocol.claimMethod, claim),
  row(CONSUME, protocol.commitMethod, claim),
  row(CONSUME, protocol.committedOffsetMethod, claim),
  row(CONSUME, protocol.storeOffsetMethod, claim),
  row(CONSUME, protocol.storedOffsetMethod, claim),
  row(CONSUME, protocol.groupOffsetsMethod, ({ cluster }) => {
    const { name: method, request: codec } = protocol.storedOffsetMethod;
    const { raftGroupId, epoch } = cluster.partition();
    const request = codec.encode({ raftGroupId, epoch, ...claim, generation: null });
    const asks = [{ partitionRef: { topic, partition: 0, raftGroupId }, method, request }];
    return { ...cluster.coordinatorOf(claim.group), asks };
  }, {
    shows: ({ responses: [{ error }] }) =>
      error === null || errorFromWire(error as unknown as WireError).code !== "not_authorized",
  }),
  row(CONSUME, dequeueMethod, { consumer: 1, sequence: 0 }),
  row(CONSUME, holdMethod, { consumer: 1, done: null }),
  row(CONSUME, confirmMethod, { consumer: 1, offset: 0 }),
  row(CONSUME, consumerPositionMethod, { consumer: 1 }),
  row(CONSUME, deleteConsumerMethod, { consumer: 1 }),
  row(ADMIN, protocol.surveyMethod, {}),
  row(ADMIN, protocol.planSalvageMethod, {}),
  { ...row("server", releaseMethod, {}), denial: "lacks the admin permission for orders" },
];

const idHash = new Uint8Array(16);
const schedule = ({ cluster }: UserSession) => {
  const definition = {
    ...{ cron: "@yearly", zone: "UTC", key: null, value: batch, headers: [] },
    ...{ priority: "normal", missed: "latest" } as const,
  };
  const fields = {
    name: "yearly",
    definition,
    isRestore: false,
    isPaused: false,
    from: "",
    limit: 1,
  };
  return { ...cluster.coordinatorOf(topic), topic, ...fields };
};

const jobIdAndScheduleRows: readonly Row[] = [
  row("produce orders", protocol.appendUniqueMethod, {
    batch,
    idHash,
    dueAtMs: 0,
    uniqueForMs: 1,
    following: [],
    merged: null,
  }),
  row("produce orders", protocol.takeIdMethod, {
    batch,
    idHash,
    dueAtMs: 0,
    uniqueForMs: 1,
    singleton: "skip",
  }),
  { ...row(INSPECT, protocol.findIdMethod, { idHash }), denial: LACKS_CONSUME },
  row(CONSUME, protocol.forgetIdsMethod, { idHash, beforeOffset: 0 }),
  internal(protocol.appendTickMethod.name),
  internal(protocol.appendOutboxMethod.name),
  internal(protocol.fenceEarmarksMethod.name),
  internal(protocol.appendChunksMethod.name),
  internal(protocol.fetchChunksMethod.name),
  internal(protocol.createValuePartitionsMethod.name),
  internal(protocol.appendHistoryMethod.name),
  internal(protocol.flushHistoryMethod.name),
  internal(protocol.deliverNoticesMethod.name),
  internal(protocol.childStatesMethod.name),
  internal(protocol.highWatermarkMethod.name),
  row("produce orders", protocol.setScheduleMethod, schedule),
  row("produce orders", protocol.pauseScheduleMethod, schedule),
  row("produce orders", protocol.listSchedulesMethod, schedule),
  row("produce orders", protocol.deleteScheduleMethod, schedule),
  row(CLUSTER, protocol.saveSchedulesMethod, { afterTopic: "", afterName: "" }),
];

const restore = { restoreId: "r" };
const backup = { backupId: "b" };

const backupRows: readonly Row[] = [
  row(CLUSTER, protocol.saveOffsetsMethod, { after: "", limit: 1 }),
  row(CLUSTER, protocol.delayCommitsMethod, { ...backup, leaseMs: 1, maxDelayMs: null }),
  row(CLUSTER, protocol.resumeCommitsMethod, backup),
  row(CLUSTER, protocol.pauseOutboxMethod, { cutId: "c", leaseMs: 1, maxDelayMs: null }),
  row(CLUSTER, protocol.resumeOutboxMethod, { cutId: "c" }),
  row(CLUSTER, protocol.viewStepsMethod, { cutId: "c", groups: [] }),
  row(CLUSTER, protocol.readStepsViewMethod, { cutId: "c", index: 0, limit: 1 }),
  row(ADMIN, protocol.cutPartitionMethod, { ...backup, pinMs: 1 }),
  row(ADMIN, protocol.renewPinMethod, { ...backup, pinMs: 1 }),
  row(ADMIN, protocol.backupFetchMethod, { ...backup, offset: 0, maxBytes: 1, agesTo: 0 }),
  row(CONSUME, protocol.saveJobsMethod, async (user) => {
    return { ...await workGroup(user), from: 0, limit: 1 };
  }, { note: OWN_TOPICS }),
  row("login", protocol.backupRoutineMethod, {}),
  row(CLUSTER, protocol.setBackupRoutineMethod, { requestId: "routine", everyMs: null }),
  row(CLUSTER, protocol.beginBackupMethod, { requestId: "begin" }),
  row(CLUSTER, protocol.confirmBackupMethod, { requestId: "confirm" }),
  row("login", protocol.restoredTopicsMethod, {}),
  row(CLUSTER, protocol.openClusterMethod, {}),
  row("login", protocol.originMethod, { topic: null }),
  row(CLUSTER, protocol.recordOriginMethod, {
    restoreId: "none",
    origin: { topic: "none", clusterId: "lost", partitions: [] },
  }),
  row("admin fresh", protocol.createClosedTopicMethod, async (user) => {
    return { ...await newTopic(user), restoreId: user.cluster.newName() };
  }, { note: "also for the other topics of the restore" }),
  row(ADMIN, protocol.restoreBatchesMethod, { after: 0, batches: [], endOffset: 0 }),
  row(ADMIN, protocol.backupIdsMethod, { from: 0, to: 1, limit: 1 }),
  row(ADMIN, protocol.restoreAgesMethod, { ages: [] }),
  row(ADMIN, protocol.restoreIdsMethod, { ids: new Uint8Array() }),
  row(ADMIN, protocol.restoreJobsMethod, {
    group: "restored",
    settings: DEFAULT_WORK_SETTINGS,
    page: sharePartition,
  }),
  row(CLUSTER, protocol.restoreStepsMethod, {
    page: { ...protocol.EMPTY_STEPS, group: "restored", topic, number: 0 },
  }),
  row(CLUSTER, protocol.pinValuesMethod, { ...backup, pinMs: 0, isRenewal: true }),
  row(CLUSTER, protocol.backupChunksMethod, { ...backup, ranges: [] }),
  row(CLUSTER, protocol.restoreValueMethod, {
    job: { group: "restored", topic, partition: 0, offset: 0 },
    value: { name: "page", id: "v", bytes: 1 },
    from: 0,
    piece: new Uint8Array(1),
  }),
  row(CLUSTER, protocol.stageUsersMethod, { ...restore, users: [] }),
  row(CLUSTER, protocol.openRestoreMethod, {
    ...restore,
    topics: 0,
    users: 0,
    routine: null,
    offsetRange: 0,
  }),
  row(CLUSTER, protocol.endRestoreMethod, restore),
];

const sqsQueueRows: readonly Row[] = [
  protocol.configureQueueMethod,
  protocol.removeQueueMethod,
  protocol.receiveMessagesMethod,
  protocol.endReceiveMethod,
  protocol.changeMessagesMethod,
  protocol.purgeQueueMethod,
  protocol.flushDeadLettersMethod,
  protocol.countMessagesMethod,
  protocol.startMoveMethod,
  protocol.listMovesMethod,
  protocol.cancelMoveMethod,
].map(({ name }) => internal(name));

const outcome = { user: "root", routeId: "r", isRetry: true, outcome: batch };

const internalRows: readonly Row[] = [
  row("server", brokerDelegatedMethod, {
    ...{ kind: "user", user: "root", from: "" } as const,
    ...{ method: protocol.leadersMethod.name, params: [[]] },
  }, { note: "or the clients' token; runs a request with a user's permissions" }),
  row("server", findOutcomeMethod, outcome, { note: "or the clients' token" }),
  row("server", storeOutcomeMethod, outcome, { note: "or the clients' token" }),
  ...[
    "broker.close_transactions",
    "broker.kept_positions",
    "broker.log_start",
    "broker.offer_users",
    "broker.share_disk",
    "group.commands",
    "group.propose",
    "group.queries",
    "groups.change_positions",
    "groups.finished",
    "groups.finished_in_event",
    "groups.id_holder",
    "groups.succeed_job",
    "groups.finished_in_queue",
    "groups.finished_ranges",
    "groups.position",
    "groups.positions",
    "groups.rerun_ids",
    "manager.check_links",
    "manager.delegated",
    "manager.deleted_groups",
    "manager.heartbeat_broker",
    "manager.join_kafka_group",
    "manager.kafka_groups",
    "manager.kafka_heartbeat",
    "manager.kept_groups",
    "manager.leave_kafka_group",
    "manager.node_numbers",
    "manager.note_act",
    "manager.offer_users",
    "manager.register_broker",
    "manager.signing_key",
    "manager.sync_kafka_group",
    "manager.taken_groups",
    "manager.topic_directory",
    "manager.unknown_consumers",
    "node.hello",
    "node.join",
    "node.member",
    "node.prepare",
    "node.recall",
    "transactions.takes_part",
  ].map(internal),
];

/** Returns the row for a method of the store, whose outcomes hold their own errors. */
function storeRow<Request, Reply>(
  needs: Needs,
  method: protocol.Method<Request, Reply>,
  fields: Omit<Request, Filled>,
  note = "",
): Row {
  const given = async ({ cluster }: UserSession) => {
    await cluster.once("store", () => cluster.root.client.kv.revision());
    const store = cluster.partition(protocol.COORDINATOR_TOPIC, protocol.STORE_PARTITION);
    return { ...store, ...fields } as Fields<Request>;
  };
  const shows = (reply: Reply) => !JSON.stringify(reply).includes("not_authorized");
  return { ...row(needs, method, given, { note, shows }), isFiltered: false };
}

const key = new TextEncoder().encode("app/x");
const storeRows: readonly Row[] = [
  {
    ...storeRow("admin *", protocol.createStoreMethod, {}, "or any grant for keys"),
    denial: "keys",
  },
  storeRow("produce kv:app/*", protocol.storeCommandsMethod, {
    commands: [storeCommands.pack({ op: "delete", requestId: "a", key })],
  }, "for the key (`kv:`); also `consume` for `cas` and for the key of a fence"),
  storeRow("consume kv:app/*", protocol.storeQueriesMethod, {
    queries: [storeQueries.pack({ op: "get", key })],
  }, "for the key or the whole prefix (`kv:`)"),
  storeRow("consume kv:app/*", protocol.storeWatchMethod, {
    ...{ prefix: key, exact: false, after: 0, maxWaitMs: 0 },
  }, "for the key or the whole prefix (`kv:`)"),
  storeRow("admin *", saveKeysMethod, { viewId: "view", first: 0 }),
  storeRow("admin *", restoreKeysMethod, { step: { op: "abandon", restoreId: "none" } }),
];

export const nativeRows: readonly Row[] = [
  ...clusterRows,
  ...consumerGroupRows,
  ...workGroupRows,
  ...jobRows,
  ...transactionRows,
  ...partitionRows,
  ...jobIdAndScheduleRows,
  ...sqsQueueRows,
  ...backupRows,
  ...storeRows,
  ...internalRows,
];
