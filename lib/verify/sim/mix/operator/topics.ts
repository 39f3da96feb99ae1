/** This module declares the operator's commands on the topics of any workload. */

import type { Prng } from "../../../../base/prng.ts";
import { formatDuration, formatSize } from "../../../../base/text/units.ts";
import { deleteTopicMethod, holdsIds } from "../../../../protocol/mod.ts";
import type { Call } from "../history.ts";
import type { Setting, TopicPlan } from "../plan.ts";
import { sharedAction } from "../workload.ts";
import type { MixWorld } from "../world.ts";
import { command, insist } from "./commands.ts";

const MAX_PARTITIONS = 5;

export function hasTopics({ topics }: Setting): boolean {
  return topics.length > 0;
}

export function drawTopic(random: Prng, { topics }: Setting): string {
  return random.pick(topics).name;
}

/** Creates a topic of the plan unless it exists, and retries until that has succeeded. */
export async function createTopic({ operator }: MixWorld, topic: TopicPlan): Promise<void> {
  const { name, isCreatedByWorkload: _, isShared: __, isStream: ___, ...options } = topic;
  await operator.retried(() =>
    operator.client.createTopic(name, { ...options, ifNotExists: true })
  );
}

/**
 * Records that a call may delete all messages of a topic. A broker may accept further ones until it
 * learns of the deletion. None may be lost once the topic exists again and the old one has no leader.
 */
export function recordDeletion(world: MixWorld, topic: string, call: Call): void {
  const { history, deployment, scheduler } = world;
  const currentGroups = () =>
    deployment.metadata?.topics.get(topic)?.partitions.map(({ raftGroupId }) => raftGroupId) ?? [];
  const oldGroups = new Set(currentGroups());
  const hasLeader = (raftGroupId: string) =>
    deployment.runningBrokers.some(({ hosting }) => {
      const hosted = hosting.get(raftGroupId);
      // A restored cluster uses the same ids again.
      return hosted?.manifest.topic === topic && hosted.partition?.replica.isLeader &&
        !currentGroups().includes(raftGroupId);
    });
  let acceptsUntilMs = 0;
  let isReplaced = false;
  scheduler.afterEachStep(() => {
    if (call.outcome === "refused") return;
    if (call.outcome !== "done") return currentGroups().forEach((id) => oldGroups.add(id));
    isReplaced ||= currentGroups().length > 0;
    if (!isReplaced || oldGroups.values().some(hasLeader)) acceptsUntilMs = world.nowMs;
  });
  const cause = {
    startMs: call.startMs,
    get outcome() {
      return call.outcome;
    },
    get effectUntilMs() {
      return Math.max(call.effectUntilMs, acceptsUntilMs);
    },
  };
  const scope = { topic, partition: null, fromMs: 0 };
  history.losses.push({ excuse: "deleted_topic", ...scope, deletion: call, cause });
}

export function setRetention(
  { operator, messages }: MixWorld,
  topic: string,
  retention: Pick<TopicPlan, "retentionBytes" | "retentionMs">,
): Promise<Call> {
  messages.addCleanup(topic, retention);
  const description = { kind: "set_retention", subject: topic, details: retention };
  return operator.call(description, () => operator.client.alterTopic(topic, retention));
}

const grow = sharedAction({
  role: "operator",
  summary: "a partition is added to a topic",
  appliesTo: hasTopics,
  draw: (random, setting) => ({ topic: drawTopic(random, setting) }),
  describe: ({ topic }) => `the operator adds a partition to ${topic}`,
  run({ topic }, { deployment, operator }) {
    const count = deployment.metadata?.topics.get(topic)?.partitions.length ?? MAX_PARTITIONS;
    const options = deployment.metadata?.topicOptions.get(topic) ?? [];
    if (count >= MAX_PARTITIONS || holdsIds(options)) return false;
    const alter = () =>
      operator.client.alterTopic(topic, { partitions: count + 1, acceptLoss: true });
    return operator.call({ kind: "add_partition", subject: topic }, alter);
  },
});

const alter = sharedAction({
  role: "operator",
  summary: "the retention of a topic is changed",
  appliesTo: hasTopics,
  draw: (random, setting) => ({
    topic: drawTopic(random, setting),
    retention: random.chance(0.3)
      ? { retentionBytes: random.pick([0, 5_000, 50_000]) }
      : { retentionMs: random.pick([0, 60_000, 600_000, 6 * 3_600_000, 4 * 86_400_000]) },
  }),
  describe: ({ topic, retention: { retentionBytes, retentionMs } }) =>
    `the operator sets the retention of ${topic} to ` +
    (retentionBytes === undefined ? formatDuration(retentionMs) : formatSize(retentionBytes)),
  run: ({ topic, retention }, world) => setRetention(world, topic, retention),
});

const recreate = sharedAction({
  role: "operator",
  summary: "a topic is deleted, and created again",
  weight: 0.5,
  atMost: 3,
  appliesTo: hasTopics,
  draw: (random, setting) => ({
    topic: drawTopic(random, setting),
    forMs: random.below(random.pick([1, 100, 3_000])),
  }),
  describe: ({ topic, forMs }) =>
    `the operator deletes ${topic}, and creates it again after ${formatDuration(forMs)}`,
  async run({ topic, forMs }, world) {
    const { operator } = world;
    const deletion = await operator.call({ kind: "delete_topic", subject: topic }, (call) => {
      recordDeletion(world, topic, call);
      return operator.client.deleteTopic(topic, { acceptLoss: true });
    });
    await operator.sleep(forMs);
    const plan = world.plan.topics.find(({ name }) => name === topic)!;
    if (!plan.isCreatedByWorkload) await createTopic(world, plan);
    return deletion;
  },
});

/** Creates a topic that no workload uses, writes to each partition, and deletes it after `forMs`. */
export async function useShortTopic(
  world: MixWorld,
  partitions: number,
  forMs: number,
): Promise<void> {
  const { operator } = world;
  const name = `short-${world.newRandom("short topic").below(2 ** 30)}`;
  await createTopic(world, { name, partitions });
  const producer = operator.client.producer();
  const send = (partition: number) => producer.send(name, { partition, value: name });
  await Promise.all(
    Array.from(
      { length: partitions },
      (_, at) => operator.retried(() => send(at), ["storage_full"]),
    ),
  );
  await world.sleepUnlessHealed(forMs);
  // An operator deletes no topic in the middle of its restore.
  if (!world.isApplicationRunning) return;
  // No topic may disappear while the audits read the cluster.
  const remove = () =>
    command(world, "delete_topic", name, deleteTopicMethod, { name, protectsJobs: true });
  await insist(world, remove, "no_such_topic");
}

const shortTopic = sharedAction({
  role: "operator",
  summary: "a topic is created, and deleted after a while",
  atMost: 3,
  draw: (random) => ({ forMs: random.below(random.pick([1, 300, 10_000])) }),
  describe: ({ forMs }) =>
    `the operator creates another topic, and deletes it after ${formatDuration(forMs)}`,
  run: ({ forMs }, world) => useShortTopic(world, 2, forMs),
});

export const TOPIC_COMMANDS = { grow, alter, recreate, short_topic: shortTopic };
