/** This module declares the workload `sqs`, which uses a queue and its dead-letter queue. */

import type { Prng } from "../../../../../base/prng.ts";
import { counted, formatDuration } from "../../../../../base/text/units.ts";
import {
  changeMessagesMethod,
  endReceiveMethod,
  receiveMessagesMethod,
} from "../../../../../protocol/sqs/sqs.ts";
import { actionsOf, type Workload } from "../../workload.ts";
import type { Attributes, Habits, Receive, Settings } from "./records.ts";
import { SqsRun } from "./run.ts";

const RETENTIONS_MS = [60_000, 300_000, 4 * 86_400_000];
/** With this period, messages expire within a run that has no sleep. */
const TINY_RETENTION_MS = 3_000;
const IMPATIENT_MS = 500;
const action = actionsOf<Settings, SqsRun>();

/** The clients of one application resemble each other, so a seed leaves out some of the values. */
function drawHabits(random: Prng): Habits {
  return {
    ...random.pick([
      { waitsSeconds: [0, 1, 5, 20], patiencesMs: [IMPATIENT_MS, 2_000, 15_000] },
      { waitsSeconds: [0, 0, 1], patiencesMs: [300, IMPATIENT_MS] },
      { waitsSeconds: [5, 20], patiencesMs: [15_000] },
    ]),
    visibilitiesSeconds: random.pick([[1, 2, 6, 20], [1, 2], [6, 20]]),
    groups: random.pick([3, 100]),
  };
}

function drawReceive(random: Prng, habits: Habits, minWaitSeconds = 0): Receive {
  return {
    max: random.pick([1, 3, 10]),
    waitSeconds: Math.max(minWaitSeconds, random.pick(habits.waitsSeconds)),
    visibilitySeconds: random.pick(habits.visibilitiesSeconds),
    patienceMs: random.pick(habits.patiencesMs),
  };
}

function drawAttributes(random: Prng, { attributes }: Settings): Attributes {
  const isTiny = attributes.retentionMs === TINY_RETENTION_MS;
  if (random.chance(isTiny ? 0.7 : 0.3)) {
    // A return to the tiny period is rare, because it excuses the loss of every earlier message.
    const mayReturn = !isTiny || random.chance(0.25);
    const periodsMs = mayReturn ? [attributes.retentionMs, ...RETENTIONS_MS] : RETENTIONS_MS;
    return { retentionMs: random.pick(periodsMs) };
  }
  return { maxReceiveCount: random.pick([0, 0, 1, 2, 50]) };
}

function drawQueue(random: Prng, { queue, deadLetters }: Settings): string {
  return random.chance(0.75) ? queue : deadLetters;
}

function attributesText({ retentionMs, maxReceiveCount }: Attributes): string {
  const policy = maxReceiveCount
    ? `a limit of ${counted(maxReceiveCount, "receive")}`
    : "no policy";
  return [
    ...retentionMs === undefined ? [] : [`a retention period of ${formatDuration(retentionMs)}`],
    ...maxReceiveCount === undefined ? [] : [policy],
  ].join(" and ");
}

const CLIENT_ACTIONS = {
  sqs_send: action({
    role: "client",
    summary: "an SQS client sends messages",
    weight: 2,
    draw: (random, _, settings) => ({
      queue: drawQueue(random, settings),
      count: random.pick([1, 1, 2, 5]),
      group: `g${random.below(settings.habits.groups)}`,
      delaySeconds: random.pick([0, 0, 0, 2]),
    }),
    describe: ({ queue, count }) => `an SQS client sends ${counted(count, "message")} to ${queue}`,
    run: async (send, { queues, session }) => (await queues.send(session, send.queue, send))[0],
  }),
  sqs_receive: action({
    role: "client",
    summary: "an SQS client receives messages, and deletes them or changes their visibility",
    weight: 2,
    draw: (random, _, settings) => ({
      queue: drawQueue(random, settings),
      ...drawReceive(random, settings.habits),
      then: random.pick(["deletes", "keeps", "keeps", "releases", "extends"] as const),
      afterMs: random.below(random.pick([10, 1_000, 3_000])),
    }),
    describe: ({ queue, max, waitSeconds, visibilitySeconds, then }) =>
      `an SQS client polls ${queue} for ${waitSeconds} s, hides up to ${counted(max, "message")} ` +
      `for ${visibilitySeconds} s, and ${then} them`,
    async run({ queue, then, afterMs, ...receive }, { queues, session }) {
      const [call, deliveries] = await queues.receive(session, queue, receive);
      if (deliveries.length > 0) await session.sleep(afterMs);
      for (const delivery of then === "keeps" ? [] : deliveries) {
        if (then === "deletes") await queues.deleteMessage(session, delivery);
        else await queues.changeVisibility(session, delivery, then === "releases" ? 0 : 8);
      }
      return call;
    },
  }),
  sqs_count: action({
    role: "client",
    summary: "an SQS client counts the messages of a queue",
    weight: 0.3,
    draw: (random, _, settings) => ({ queue: drawQueue(random, settings) }),
    describe: ({ queue }) => `an SQS client counts the messages of ${queue}`,
    run: async ({ queue }, run) => `${await run.count(queue)}`,
  }),
};

const OPERATOR_ACTIONS = {
  sqs_attributes: action({
    role: "operator",
    summary: "the retention period or the redrive policy of an SQS queue is changed",
    weight: 2,
    draw(random, _, settings) {
      const attributes = drawAttributes(random, settings);
      return {
        attributes,
        altersTopic: attributes.retentionMs !== undefined && random.chance(0.6),
      };
    },
    describe: ({ attributes, altersTopic }) =>
      `the operator gives the ${altersTopic ? "topic of the " : ""}SQS queue ` +
      attributesText(attributes),
    run: ({ attributes, altersTopic }, { queues, session }) =>
      queues.setAttributes(session, attributes, altersTopic),
  }),
  sqs_purge: action({
    role: "operator",
    summary: "an SQS queue is purged",
    weight: 0.5,
    draw: (random, _, settings) => ({ queue: drawQueue(random, settings) }),
    describe: ({ queue }) => `the operator purges ${queue}`,
    run: ({ queue }, { queues, session }) => queues.purge(session, queue),
  }),
  sqs_move: action({
    role: "operator",
    summary: "a move task returns the dead letters of an SQS queue",
    appliesTo: (_, { attributes }) => attributes.maxReceiveCount > 0,
    draw: (random) => ({
      perSecond: random.pick([1, 5, 500]),
      cancelAfterMs: random.chance(0.2) ? random.below(2_000) : null,
    }),
    describe: ({ perSecond, cancelAfterMs }) =>
      `the operator moves the dead letters back, ${perSecond} a second` +
      (cancelAfterMs === null ? "" : `, and cancels that after ${cancelAfterMs} ms`),
    run: ({ perSecond, cancelAfterMs }, { queues, session }) =>
      queues.move(session, perSecond, cancelAfterMs),
  }),
  sqs_recreate: action({
    role: "operator",
    summary: "an SQS queue is deleted, and created again",
    weight: 0.4,
    atMost: 2,
    draw: (random, _, settings) => ({
      queue: drawQueue(random, settings),
      forMs: random.below(random.pick([1, 2_000])),
    }),
    describe: ({ queue, forMs }) =>
      `the operator calls DeleteQueue for ${queue}, and CreateQueue after ${forMs} ms`,
    async run({ queue, forMs }, { queues, session }) {
      const deletion = await queues.delete(session, queue);
      await session.sleep(forMs);
      await queues.create(session, queue);
      return deletion;
    },
  }),
};

export const sqs: Workload<Settings, SqsRun> = {
  name: "sqs",
  summary: "SQS clients use a standard or FIFO queue and its dead-letter queue",
  weight: 1.5,
  programs: ["consumer"],
  requests: [
    "ReceiveMessage",
    "DeleteMessage",
    "SendMessageBatch",
    "SetQueueAttributes",
    receiveMessagesMethod.name,
    endReceiveMethod.name,
    changeMessagesMethod.name,
  ],
  favours: ["hold_delivery", "managers_unreachable", "revoke", "transfer"],
  plan(random, draft) {
    const isFifo = random.chance(0.5);
    const habits = drawHabits(random);
    const retentionMs = random.pick([TINY_RETENTION_MS, ...RETENTIONS_MS]);
    const [queue, deadLetters] = ["mail", "mail-dead"].map((name) =>
      isFifo ? `${name}.fifo` : name
    );
    for (const name of [queue, deadLetters]) {
      // CreateQueue makes one partition, and adopts a topic that has more.
      const partitions = random.pick([1, 1, 2]);
      const isShared = name === queue && !isFifo && retentionMs !== TINY_RETENTION_MS;
      draft.topic({
        name,
        partitions,
        untilDone: true,
        isCreatedByWorkload: partitions === 1,
        isShared,
      });
    }
    return {
      queue,
      deadLetters,
      isFifo,
      attributes: { retentionMs, maxReceiveCount: random.pick([0, 0, 1, 1, 2]) },
      habits,
      consumers: Array.from(
        { length: random.below(3) },
        () => ({ ...drawReceive(random, habits, 1), failing: random.pick([0, 0.3, 0.8]) }),
      ),
    };
  },
  describe: ({ queue, attributes, consumers }) =>
    `the queue ${queue} has ${attributesText(attributes)}, and ` +
    counted(consumers.length, "consumer"),
  traits: ({ isFifo, attributes, habits, consumers }) => [
    isFifo ? "fifo" : "standard",
    ...attributes.maxReceiveCount > 0 ? ["redrive"] : [],
    ...attributes.retentionMs === RETENTIONS_MS[0] ? ["short_retention"] : [],
    ...attributes.retentionMs === TINY_RETENTION_MS ? ["tiny_retention"] : [],
    consumers.length > 0 ? "consumers" : "no_consumers",
    ...consumers.some(({ failing }) => failing > 0.5) ? ["failing"] : [],
    // A stored plan may have no habits.
    ...habits?.patiencesMs.every((patienceMs) => patienceMs <= IMPATIENT_MS) ? ["impatient"] : [],
    ...habits?.waitsSeconds.every((seconds) => seconds > 1) ? ["long_polls"] : [],
    ...habits?.visibilitiesSeconds.every((seconds) => seconds > 2) ? ["long_visibility"] : [],
    ...habits?.visibilitiesSeconds.every((seconds) => seconds <= 2) ? ["short_visibility"] : [],
  ],
  start: (world, plan) => new SqsRun(world, plan),
  actions: { ...CLIENT_ACTIONS, ...OPERATOR_ACTIONS },
};
