/** This module lists the changes of which a copy is held, and how each is reversed and observed. */

import { utf8 } from "../../../../lib/base/encoding/bytes.ts";
import { groupProgress, resetGroup } from "../../../../lib/client/consumer/group_offsets.ts";
import { DEFAULT_WORK_SETTINGS } from "../../../../lib/coordinator/jobs/work_rules.ts";
import * as protocol from "../../../../lib/protocol/mod.ts";
import {
  registerMethod,
  unregisterMethod,
} from "../../../../lib/protocol/registrations/manager_methods.ts";
import { urlOf } from "../../../gateways/sqs/requests.ts";
import { type Operation, type Stage, verifiers } from "./stage.ts";

/** Each case has a name of its own for its topic, group, user and key. */
export type Step<Result = unknown> = (stage: Stage, name: string) => Result | Promise<Result>;
type Fields = object | Step<object>;

interface Story {
  readonly prepare?: Step;
  /** Makes the newer change, which the copy must not undo. */
  readonly reverse?: Step;
  readonly observe: Step;
  /** Replaces `prepare` and `reverse`, so that the retry is refused or changes nothing. */
  readonly inVain?: readonly [prepare: Step, reverse: Step];
  /** Why even a new request with the same fields would change nothing. */
  readonly inertBecause?: string;
  /** Other cases change the same state, so the reversal is repeated before the copy arrives. */
  readonly isShared?: true;
  readonly isRefused?: true;
  readonly needs?: "users" | "no users" | "servers" | "the highest level";
}

export interface Case extends Story {
  readonly operation: Operation;
  readonly fields: Step<object>;
}

const stepOf = (fields: Fields) =>
  (typeof fields === "function" ? fields : () => fields) as Step<object>;

function cases(story: Story, ...requests: readonly [Operation, Fields?][]): Case[] {
  return requests.map(([operation, fields = {}]) => ({
    ...story,
    operation,
    fields: stepOf(fields),
  }));
}

const send = (operation: Operation, fields: Fields = {}): Step => async (stage, name) =>
  stage.send(operation, name, await stepOf(fields)(stage, name));
const read = (operation: Operation, fields = {}): Step => (stage, name) =>
  stage.read(operation, name, fields);
const all = (...steps: readonly Step[]): Step => async (stage, name) => {
  const results = [];
  for (const step of steps) results.push(await step(stage, name));
  return results;
};
const nothing = all();
const named = (key: string, fields = {}): Step<object> => (_, name) => ({ [key]: name, ...fields });
const metadata = (stage: Stage) => stage.time.deployment.metadata!;
const partitionId = async ({ client }: Stage, name: string) =>
  (await client.route(name, 0)).raftGroupId;

const newTopic = { partitions: 1, settings: { retentionBytes: 0, retentionMs: 0 }, options: [] };
const createTopic = send(protocol.createTopicMethod, newTopic);
const deleteTopic = send(protocol.deleteTopicMethod);
const topic = read("GET /topics/{topic}");
const retention = {
  partitions: null,
  retentionBytes: null,
  retentionMs: 3_600_000,
  options: [],
  ifChecksum: null,
};

const topicCases = [
  cases(
    { reverse: deleteTopic, observe: topic, inVain: [createTopic, deleteTopic] },
    [protocol.createTopicMethod, newTopic],
    [protocol.createConfiguredTopicMethod, newTopic],
    [
      protocol.createAssignedTopicMethod,
      (stage: Stage) => ({ ...newTopic, assignments: [stage.servers.map(({ name }) => name)] }),
    ],
    ["POST /topics", named("name")],
  ),
  cases(
    { prepare: createTopic, reverse: createTopic, observe: topic, inVain: [nothing, createTopic] },
    [protocol.deleteTopicMethod],
    ["DELETE /topics", named("name")],
  ),
  cases(
    {
      prepare: createTopic,
      reverse: all(deleteTopic, createTopic),
      observe: topic,
      inVain: [nothing, createTopic],
    },
    [protocol.alterTopicMethod, retention],
    [protocol.configureTopicMethod, retention],
    [
      protocol.addAssignedPartitionsMethod,
      (stage: Stage) => ({ partitions: 2, assignments: [stage.servers.map(({ name }) => name)] }),
    ],
    ["PATCH /topics/{topic}", { number_of_partitions: 2, until_done: true }],
  ),
];

const WORK = "POST /topics/{topic}/groups/{group}";
const createGroup = send(
  "PUT /groups/{group}",
  (_: Stage, name: string) => ({ topics: [name], retries: 1, steps: true }),
);
const createQueue = all(createTopic, createGroup);
/** The group of a queue cannot be deleted on its own, so this one reads no topic. */
const createIdleGroup = send("PUT /groups/{group}", { retries: 1 });
const deleteGroup = send(protocol.deleteWorkMethod);
const pause = send(protocol.pauseWorkMethod, { isPaused: true });
const resume = send(protocol.pauseWorkMethod, { isPaused: false });
const add = send("POST /topics/{topic}/messages", { text: "m", id: "a" });
const addAnother = send("POST /topics/{topic}/messages", { text: "m" });
const take: Step<{ job: string }> = async (stage, name) => ({
  job: (await stage.send(`${WORK}/take`, name, { wait_seconds: 5 })).jobs[0].job,
});
const reject = send(`${WORK}/reject`, take);
const finish = send(`${WORK}/done`, take);
const withJob = all(createQueue, add);
const withDeadJob = all(withJob, reject);
const group = all(read("GET /groups/{group}/jobs"), read("GET /groups/{group}"));
const configuration = {
  topics: [],
  settings: { ...protocol.UNCHANGED_SETTINGS, retries: 7 },
  limits: protocol.UNCHANGED_LIMITS,
  ifMissing: false,
  defaultKeepResultsMs: 0,
};
const SCHEDULE = "/topics/{topic}/schedules/{name}";
const yearly = { cron: "0 0 1 7 *" };
const setSchedule = send(`PUT ${SCHEDULE}`, yearly);
const definition = {
  ...yearly,
  zone: "UTC",
  key: null,
  value: utf8(""),
  headers: [],
  priority: "normal",
  missed: "latest",
};
const schedule = read(`GET ${SCHEDULE}`);
const deadJobs = async (stage: Stage, name: string) => {
  const query = { state: "dead", error: null, after: null, limit: 9, action: "retry" };
  return (await stage.send(protocol.selectJobsMethod, name, query)).jobs;
};

const groupCases = [
  cases({ prepare: createQueue, reverse: createGroup, observe: group }, [
    protocol.configureWorkMethod,
    configuration,
  ], ["PUT /groups/{group}", { retries: 7 }]),
  cases(
    { prepare: createQueue, reverse: createGroup, observe: group, inVain: [nothing, createQueue] },
    [protocol.deleteWorkMethod],
  ),
  cases(
    { prepare: createQueue, reverse: createQueue, observe: group, inVain: [nothing, createQueue] },
    ["DELETE /queues/{group}"],
  ),
  cases(
    {
      prepare: createIdleGroup,
      reverse: createIdleGroup,
      observe: group,
      inVain: [nothing, createIdleGroup],
    },
    ["DELETE /groups/{group}"],
  ),
  cases({ prepare: createQueue, reverse: resume, observe: group, inVain: [nothing, createQueue] }, [
    protocol.pauseWorkMethod,
    { isPaused: true },
  ], ["POST /groups/{group}/pause"]),
  cases({
    prepare: all(createQueue, pause),
    reverse: pause,
    observe: group,
    inVain: [createQueue, pause],
  }, ["POST /groups/{group}/resume"]),
  cases({ prepare: withDeadJob, reverse: reject, observe: group, inVain: [withJob, reject] }, [
    protocol.deadJobsMethod,
    { act: "revive" },
  ], ["POST /groups/{group}/jobs/retry", { id: "a" }]),
  cases({ prepare: withJob, reverse: add, observe: group, inVain: [createQueue, add] }, [
    "POST /groups/{group}/jobs/cancel",
    { id: "a", free_id: true },
  ]),
  cases({
    prepare: withDeadJob,
    reverse: all(finish, addAnother, reject),
    observe: group,
    inVain: [withJob, reject],
  }, ["POST /groups/{group}/rerun", { state: "dead" }]),
  cases({ prepare: all(withJob, finish), reverse: finish, observe: group }, [
    protocol.resetWorkMethod,
    async (stage: Stage, topic: string) => ({
      partitionRefs: [{
        topic,
        partition: 0,
        raftGroupId: await partitionId(stage, topic),
        offset: 0,
      }],
    }),
  ]),
  cases({
    prepare: withDeadJob,
    reverse: reject,
    observe: group,
    inertBecause: "the job has a new stamp",
  }, [protocol.changeJobsMethod, async (stage: Stage, name: string) => ({
    action: "retry",
    jobs: await deadJobs(stage, name),
    skipsOriginals: false,
    skipsReported: false,
  })]),
  cases({
    prepare: withDeadJob,
    reverse: all(deleteGroup, createGroup, reject),
    observe: group,
    inertBecause: "the job has a new stamp",
  }, [protocol.retireJobsMethod, async (stage: Stage, name: string) => {
    const [{ stamp }] = await deadJobs(stage, name);
    return {
      jobs: [{ partitionId: await partitionId(stage, name), offset: 0, stamp }],
      always: true,
    };
  }]),
  cases({
    prepare: withJob,
    reverse: add,
    observe: read("GET /groups/{group}/jobs", { id: "a" }),
    inertBecause: "the new job has a higher offset",
  }, [protocol.forgetIdsMethod, { idHash: null, beforeOffset: 1 }]),
  cases({
    prepare: withDeadJob,
    reverse: all(
      deleteGroup,
      createGroup,
      send(
        `${WORK}/retry`,
        async (stage: Stage, name: string) => ({
          ...await take(stage, name),
          error: "newer",
          pause_seconds: 9_000,
        }),
      ),
    ),
    observe: group,
    inertBecause: "a job keeps the errors that it has",
  }, [
    protocol.restoreFailuresMethod,
    {
      partition: 0,
      page: {
        texts: ["restored"],
        records: [{ offset: 0, attempt: 2, atMs: 1, worker: 0, message: 0, stack: null }],
      },
    },
  ]),
  cases(
    {
      prepare: createTopic,
      reverse: send(`DELETE ${SCHEDULE}`),
      observe: schedule,
      inVain: [nothing, createTopic],
    },
    [protocol.setScheduleMethod, { definition, isRestore: false }],
    [`PUT ${SCHEDULE}`, yearly],
  ),
  cases(
    {
      prepare: all(createTopic, setSchedule),
      reverse: setSchedule,
      observe: schedule,
      inVain: [createTopic, setSchedule],
    },
    [protocol.deleteScheduleMethod],
    [`DELETE ${SCHEDULE}`],
  ),
  cases(
    {
      prepare: all(createTopic, setSchedule),
      reverse: send(`POST ${SCHEDULE}/resume`),
      observe: schedule,
    },
    [protocol.pauseScheduleMethod, { isPaused: true }],
    [`POST ${SCHEDULE}/pause`],
  ),
  cases(
    {
      prepare: all(createTopic, setSchedule, send(`POST ${SCHEDULE}/pause`)),
      reverse: send(`POST ${SCHEDULE}/pause`),
      needs: "the highest level",
      observe: schedule,
    },
    [`POST ${SCHEDULE}/resume`],
  ),
];

const OPERATION = "POST /dashboard/operation?operation=";
const rewind: Step = ({ client }, name) => resetGroup(client, name, name, { kind: "earliest" });
const offsets: Step = async (stage, name) => {
  const described = await stage.read(protocol.describeGroupMethod, name) as
    | protocol.GroupDescription
    | string;
  return typeof described === "string" ? described : await groupProgress(stage.client, described);
};
const toLatest: Step<object> = (_, name) => ({ group: name, topic: name, to: "latest" });
const registered = (kind: string, fields = {}): Step<object> => async (stage, topic) => ({
  topic,
  ...fields,
  [`${kind}_id`]: (await stage.send(registerMethod, topic, { kind, partition: null })).id,
});

const consumerCases = [
  cases({
    prepare: all(createTopic, rewind),
    reverse: rewind,
    observe: offsets,
    inVain: [createTopic, rewind],
  }, [protocol.deleteGroupMethod]),
  cases({ prepare: createTopic, reverse: send(protocol.deleteGroupMethod), observe: offsets }, [
    protocol.reserveGenerationMethod,
  ]),
  cases({
    prepare: all(createTopic, add, rewind),
    reverse: rewind,
    observe: offsets,
    inVain: [nothing, all(createTopic, add, rewind)],
  }, [`${OPERATION}reset_group`, toLatest]),
  cases({ prepare: all(createTopic, rewind), reverse: add, observe: offsets }, [
    `${OPERATION}reset_group`,
    toLatest,
  ]),
  cases(
    { prepare: createTopic, observe: (stage) => [...metadata(stage).counters] },
    [registerMethod, { kind: "producer", partition: null }],
    ["POST /producer/register", named("topic")],
    ["POST /consumer/register", named("topic")],
  ),
  cases(
    {
      prepare: createTopic,
      reverse: all(registered("producer"), registered("consumer")),
      observe: (stage) =>
        [metadata(stage).producers, metadata(stage).consumers].map((all) => [...all.keys()]),
      inertBecause: "ids are not reused",
    },
    [
      unregisterMethod,
      async (stage: Stage, name: string) => ({
        kind: "producer",
        ...await stage.send(registerMethod, name, { kind: "producer", partition: null }),
      }),
    ],
    ...["producer", "consumer"].map((
      kind,
    ): [string, Fields] => [`DELETE /${kind}`, async (stage: Stage, name: string) => ({
      [`${kind}_id`]: (await stage.send(registerMethod, name, { kind, partition: null })).id,
    })]),
  ),
  cases(
    {
      prepare: all(createTopic, add),
      reverse: addAnother,
      observe: (stage, name) => stage.send("GET /size", name, stage.fields.get(name)),
    },
    ["POST /consumer/consume", registered("consumer")],
    ["GET /consumer/consume", registered("consumer")],
  ),
];

const cancel = send("POST /groups/{group}/jobs/cancel", { id: "a", free_id: true });
const timeline = read("GET /groups/{group}/job/timeline", { id: "a" });
const putKey = send("PUT /kv/{key}", { value: "newer", ttl_seconds: 9_000 });
const leased = (fields = {}): Step<object> => async (stage, name) => ({
  ...await take(stage, name),
  ...fields,
});
const longLeases = send("PUT /groups/{group}", { lease_seconds: 3_000 });
const takeWithVersion = send(`${WORK}/take`, { wait_seconds: 5, version: 1 });
const leaseStory = {
  prepare: all(withJob, longLeases),
  observe: all(group, timeline),
  inertBecause: "its lease has ended",
};
const release = send(
  `${WORK}/release`,
  (stage: Stage, name: string) => ({ job: stage.fields.get(name)!.job }),
);

const dataCases = [
  cases(
    { prepare: all(createQueue, setSchedule), reverse: finish, observe: group },
    ["POST /topics/{topic}/messages", { text: "m" }],
    [`POST ${SCHEDULE}/run`],
    ["POST /producer/produce", registered("producer", { message: "m" })],
  ),
  cases({
    prepare: createQueue,
    reverse: cancel,
    inVain: [withJob, cancel],
    observe: group,
  }, ["POST /topics/{topic}/messages", { text: "m", id: "a" }]),
  cases({
    prepare: all(withJob, longLeases),
    reverse: send(`${WORK}/wait`, leased({ name: "a", signals: ["go"] })),
    observe: timeline,
  }, [protocol.signalJobMethod, {
    name: "go",
    address: null,
    id: "a",
    value: null,
  }], ["POST /groups/{group}/job/signal", { id: "a", name: "go" }]),
  cases(
    { prepare: putKey, reverse: putKey, observe: read("GET /kv/{key}"), inVain: [nothing, putKey] },
    ["PUT /kv/{key}", { value: "older" }],
    ["PATCH /kv/{key}", { ttl_seconds: 5_000 }],
    ["DELETE /kv/{key}"],
  ),
  cases({
    prepare: all(withJob, async (stage, name) => {
      for (const suffix of ["ended", "lines"]) await createTopic(stage, name + suffix);
      await stage.send("PUT /groups/{group}", name, {
        history: { topic: `${name}ended`, log_topic: `${name}lines` },
      });
    }),
    observe: send("GET /groups/{group}/job/history", { id: "a" }),
  }, [
    `${WORK}/log`,
    (_: Stage, name: string) => ({
      address: `${name}/0/0`,
      attempt: 1,
      lines: [{ text: "a", time_ms: 1 }],
    }),
  ]),
  cases({ ...leaseStory, reverse: all(deleteGroup, createGroup, longLeases, take) }, [
    `${WORK}/done`,
    leased(),
  ], [`${WORK}/reject`, leased()]),
  cases(
    { ...leaseStory, reverse: take },
    [`${WORK}/release`, leased()],
    [
      `${WORK}/retry`,
      leased({ pause_seconds: 0 }),
    ],
    [`${WORK}/wait`, leased({ name: "a", seconds: 1 })],
  ),
  cases({ ...leaseStory, reverse: takeWithVersion }, [
    `${WORK}/restart`,
    leased({ version: 1, state: 1 }),
  ]),
  cases({ ...leaseStory, reverse: all(release, takeWithVersion) }, [
    `${WORK}/version`,
    leased({ version: 1 }),
  ]),
  cases(
    { ...leaseStory, reverse: all(release, send(`${WORK}/save`, leased({ name: "b", value: 2 }))) },
    [`${WORK}/renew`, leased({ progress: 1 })],
    [`${WORK}/step`, leased({ name: "a", value: 1 })],
    [`${WORK}/upload`, leased({ name: "a", upload: { id: "v", bytes: 1 }, from: 0, text: "1" })],
    [`${WORK}/save`, leased({ name: "b", value: 1 })],
  ),
];

const createSqsQueue: Step = (stage, QueueName) => stage.sqs("CreateQueue", { QueueName });
const sendMessage: Step = (stage, name) =>
  stage.sqs("SendMessage", { QueueUrl: urlOf(name), MessageBody: "m" });
const ofQueue = (fields = {}): Step<object> => async (stage, name) => ({
  queue: { name, isFifo: false, retentionMs: 345_600_000, redrive: null },
  partitionIds: (await stage.client.topic(name)).partitions.map(({ raftGroupId }) => raftGroupId),
  ...fields,
});
const move = { id: "a", destination: null, origins: [], maxPerSecond: 1 };
const sqsStory = {
  needs: "no users",
  prepare: createSqsQueue,
  observe: all(
    (stage, name) => group(stage, protocol.sqsGroupOf(name)),
    send(protocol.listMovesMethod, ofQueue()),
  ),
} as const;

const sqsCases = [
  cases({
    ...sqsStory,
    prepare: all(createSqsQueue, sendMessage),
    reverse: sendMessage,
    inertBecause: "it names its end offsets",
  }, [protocol.purgeQueueMethod, ofQueue({ endOffsets: [1] })]),
  cases(
    {
      ...sqsStory,
      reverse: all((stage, name) =>
        stage.sqs("SetQueueAttributes", {
          QueueUrl: urlOf(name),
          Attributes: { MessageRetentionPeriod: "9000" },
        }), sendMessage),
      inertBecause: "the coordinator looks the topic up",
    },
    [protocol.configureQueueMethod, ofQueue()],
    [protocol.removeQueueMethod],
  ),
  cases(
    {
      ...sqsStory,
      reverse: all(send(protocol.cancelMoveMethod, ofQueue(move)), sendMessage),
      inertBecause: "it names its task",
    },
    [protocol.startMoveMethod, ofQueue(move)],
    [protocol.cancelMoveMethod, ofQueue(move)],
  ),
];

const account = { verifiers: verifiers("first"), grants: [] };
const addUser = send(protocol.addUserMethod, account);
const removeUser = send(protocol.removeUserMethod);
const userStory = {
  needs: "users",
  observe: (stage: Stage, name: string) => JSON.stringify(metadata(stage).users.get(name)),
} as const;

const userCases = [
  cases({ ...userStory, reverse: removeUser, inVain: [addUser, removeUser] }, [
    protocol.addUserMethod,
    account,
  ]),
  cases({ ...userStory, prepare: addUser, reverse: addUser, inVain: [nothing, addUser] }, [
    protocol.removeUserMethod,
  ]),
  cases(
    {
      ...userStory,
      prepare: addUser,
      reverse: all(removeUser, addUser),
      inVain: [nothing, addUser],
    },
    [protocol.setPasswordMethod, { verifiers: verifiers("second") }],
    [protocol.grantMethod, { grant: { right: "admin", topics: "*" }, granted: true }],
  ),
];

const setRoutine = send(protocol.setBackupRoutineMethod, { everyMs: 3_600_000 });
const beginBackup = all(setRoutine, send(protocol.beginBackupMethod));
const drain = (draining: boolean) => send(protocol.drainBrokerMethod, { broker: "s4", draining });
const brokers: Step = (
  stage,
) => [[...metadata(stage).brokers.keys()], [...metadata(stage).draining]];
const settle: Step = (stage) => stage.sleep(2_000);
const moveBack = all(
  settle,
  send(protocol.movePartitionMethod, { partition: 0, brokers: ["s1", "s2", "s3"] }),
  settle,
);
const placement: Step = (stage, name) =>
  metadata(stage).topics.get(name)?.partitions.map(({ epoch, replicas }) => [epoch, replicas]);

const clusterCases = [
  cases({
    needs: "servers",
    prepare: createTopic,
    reverse: moveBack,
    observe: (stage) => [...metadata(stage).pinned],
  }, [`${OPERATION}rebalance`]),
  cases(
    {
      prepare: beginBackup,
      isShared: true,
      reverse: beginBackup,
      observe: (stage) => metadata(stage).backupRoutine,
    },
    [protocol.confirmBackupMethod],
    [protocol.beginBackupMethod],
    [protocol.setBackupRoutineMethod, { everyMs: 7_200_000 }],
  ),
  cases(
    {
      needs: "servers",
      // The cases that rebalance may move this partition too.
      isShared: true,
      prepare: all(createTopic, moveBack),
      reverse: moveBack,
      observe: placement,
    },
    [protocol.movePartitionMethod, { partition: 0, brokers: ["s2", "s1", "s3"] }],
    [`${OPERATION}move`, named("topic", { partition: 0, to: "s2,s1,s3" })],
    [`${OPERATION}lead`, named("topic", { partition: 0, broker: "s2" })],
  ),
  cases(
    { needs: "servers", isShared: true, reverse: drain(false), observe: brokers },
    [protocol.drainBrokerMethod, { broker: "s4", draining: true }],
    ["POST /brokers/drain", { broker: "s4" }],
    [`${OPERATION}drain`, { broker: "s4" }],
  ),
  cases({ needs: "servers", isShared: true, reverse: drain(true), observe: brokers }, [
    `${OPERATION}cancel_drain`,
    {
      broker: "s4",
    },
  ]),
  cases({
    needs: "servers",
    isShared: true,
    reverse: all(drain(false), send(protocol.setReplicaCountMethod, { count: 3 })),
    observe: (stage) => metadata(stage).chosenReplicas,
  }, [protocol.setReplicaCountMethod, async (stage: Stage, name: string) => {
    await drain(false)(stage, name);
    return { count: 5 };
  }]),
  cases({
    needs: "servers",
    isShared: true,
    reverse: send(protocol.setLeaderRackMethod, { rack: null, isOff: false }),
    observe: (stage) => metadata(stage).leaderRack,
  }, [protocol.setLeaderRackMethod, { rack: "r0", isOff: false }]),
  cases(
    {
      prepare: createTopic,
      observe: all(brokers, placement),
      isRefused: true,
      inertBecause: "no server has been lost",
    },
    [protocol.removeBrokerMethod, { broker: "s9" }],
    ["POST /brokers/remove", { broker: "s9" }],
    [protocol.recoverPartitionMethod, {
      partition: 0,
      epoch: 1,
      survivor: "s",
      endOffset: 0,
      quorums: [],
    }],
  ),
];

export const CASES: readonly Case[] = [
  topicCases,
  groupCases,
  consumerCases,
  dataCases,
  sqsCases,
  userCases,
  clusterCases,
].flat(2);

/** These requests can carry no id, so only a stalled server drops their copies. */
export const DROPPED_CASES: readonly Case[] = [
  cases({ reverse: send(protocol.endRestoreMethod, named("restoreId")), observe: placement }, [
    protocol.createClosedTopicMethod,
    named("restoreId", newTopic),
  ]),
  cases({
    reverse: send(protocol.createClosedTopicMethod, named("restoreId", newTopic)),
    observe: placement,
  }, [protocol.endRestoreMethod, named("restoreId")]),
  cases({ reverse: deleteGroup, observe: group }, [protocol.restoreJobsMethod, {
    settings: DEFAULT_WORK_SETTINGS,
    page: null,
  }]),
  // A repeated declaration changes no setting, so only a deleted group shows such a request.
  cases({ prepare: createQueue, reverse: deleteGroup, observe: group }, [
    protocol.workMethod,
    (_: Stage, name: string) => ({
      ...{ worker: name, client: "test", topics: [name], partitionRefs: null, fromEnd: false },
      ...{ settings: configuration.settings, sequence: 1, results: [], leased: [] },
      ...{ maxJobs: 0, maxBytes: 0, maxWaitMs: 0, immediate: null, progress: null },
      ...{ knowsSteps: true, isLibrary: false, knowsFailures: true },
    }),
  ]),
].flat();
