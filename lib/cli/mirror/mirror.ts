/**
 * This module implements `trilog mirror`, which copies topics to a Kafka cluster and resumes where
 * the last run stopped.
 */

import { TrilogError } from "../../base/errors.ts";
import { isValidName } from "../../base/limits.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { BatchBuilder } from "../../protocol/batch/batch_writer.ts";
import type { Client } from "../../client/client.ts";
import type { Message, MessageBatch } from "../../client/consumer/message.ts";
import { RemoteCluster } from "../../gateways/kafka/remote/cluster.ts";
import type { RemoteUser } from "../../gateways/kafka/remote/login.ts";
import { RemoteProducer } from "../../gateways/kafka/remote/producer.ts";
import type { Invocation, OutputContext } from "../../terminal/command.ts";
import { followFlag, queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { exitStatus } from "../../terminal/program.ts";
import { workInGroup } from "../shared/group_loop.ts";
import { readSecret } from "../credentials/secrets.ts";
import { withClient } from "../shared/queue_client.ts";
import { clientSockets } from "../credentials/tls_files.ts";
import { readingProgress } from "../shared/reading_progress.ts";

export const mirrorFlags = {
  to: { type: "addresses", required: true, help: "bootstrap brokers of the target cluster" },
  toTlsCa: {
    type: "path",
    help: `use TLS to the target, and trust the CA certificate in this file ("system" trusts ` +
      "the system's CAs)",
  },
  toUser: { type: "string", help: "user to log in to the target as, using SCRAM" },
  toPasswordFile: { type: "path", help: "file that contains the password of --to-user" },
  group: { type: "name", help: "consumer group in which to store the progress" },
  follow: followFlag,
  timeout: {
    type: "duration",
    default: "30s",
    help: "fail if the target does not accept a message within this time",
  },
  ...queueFlags,
} as const;

type MirrorFlags = FlagValues<typeof mirrorFlags>;

/**
 * Copies the messages that existed at the start. With `follow`, it continues until the signal
 * aborts.
 */
export async function mirror(
  { flags, args, ...output }: Invocation<MirrorFlags, { readonly topic: readonly string[] }>,
): Promise<number> {
  const { topic: topics } = args;
  if (topics.length === 0) throw new TrilogError("usage", "Cannot mirror: name the topics to copy");
  const target = newTarget(flags);
  const copy = (client: Client) => copyTopics(client, target, { ...flags, topics }, output);
  await withClient(flags, copy, { signal: output.signal }).finally(() => target.close());
  return exitStatus.done;
}

async function copyTopics(
  client: Client,
  target: RemoteCluster,
  { topics, follow, timeout, group }: MirrorFlags & { readonly topics: readonly string[] },
  output: OutputContext,
): Promise<void> {
  const { terminal, json, signal } = output;
  const reading = { topics, follow, verb: "copied" };
  const { progress, onLoss, onWaiting } = readingProgress(client, reading, output);
  const producer = new RemoteProducer(target, systemClock, timeout);
  const copy = async ({ topic, partition, messages }: MessageBatch) => {
    // The source topic may have gained partitions since the start.
    if (partition >= target.partitionCount(topic)) {
      await target.ensureTopic(topic, partition + 1, timeout);
    }
    for (const batch of batchesOf(messages)) {
      await producer.send(topic, partition, batch.builder, batch.compression);
    }
    for (const { key, value } of messages) {
      progress.add(1, (key?.length ?? 0) + (value?.length ?? 0));
    }
    if (!json) return;
    const range = { topic, partition, offset: messages[0].offset };
    await terminal.print(JSON.stringify({ ...range, messages: messages.length }));
  };
  await progress.during(async () => {
    await refuseSameCluster(client, target);
    for (const topic of topics) {
      const { partitions } = await client.topic(topic);
      await target.ensureTopic(topic, partitions.length, timeout);
    }
    await workInGroup(client, {
      topics,
      group: group ?? groupFor(target),
      follow,
      options: { name: "trilog-mirror", onLoss },
      signal,
      remaining: () => Infinity,
      work: copy,
      onWaiting,
    });
  });
}

function newTarget(flags: MirrorFlags): RemoteCluster {
  return new RemoteCluster({
    bootstrap: flags.to,
    clock: systemClock,
    sockets: clientSockets({ tlsCa: flags.toTlsCa }),
    isPrivate: flags.toTlsCa !== undefined,
    user: targetUser(flags),
    newNonce: () => randomIdentity() + randomIdentity(),
  });
}

/**
 * Refuses to mirror a cluster into itself. Doing so would duplicate the topic's messages, and with
 * --follow the copying would never end.
 */
async function refuseSameCluster(client: Client, target: RemoteCluster): Promise<void> {
  await target.refresh();
  const { clusterId } = await client.refresh();
  if (target.id !== clusterId) return;
  const reason = "--to names the source cluster; the target must be a different cluster";
  throw new TrilogError("invalid_argument", `Cannot mirror: ${reason}`);
}

/** Returns the login for the target, or null without `--to-user`. */
function targetUser({ toUser, toPasswordFile }: MirrorFlags): RemoteUser | null {
  if (toUser === undefined && toPasswordFile === undefined) return null;
  if (toUser !== undefined && toPasswordFile !== undefined) {
    return { name: toUser, password: readSecret(toPasswordFile, "password", {}) };
  }
  throw new TrilogError(
    "usage",
    "Cannot log in to the target: --to-user and --to-password-file must be given together",
  );
}

/** Groups consecutive messages that have the same compression into batches. */
function batchesOf(messages: readonly Message[]) {
  const batches: { builder: BatchBuilder; compression: Message["compression"] }[] = [];
  for (const { key, value, timestampMs, headers, compression } of messages) {
    const sizeBytes = (key?.length ?? 0) + (value?.length ?? 0) +
      headers.reduce((sum, header) => sum + header.key.length + (header.value?.length ?? 0), 0);
    const last = batches.at(-1);
    const fits = last !== undefined && last.builder.sizeBytes + sizeBytes <= MAX_BATCH_BYTES;
    if (!fits || last.compression !== compression) {
      batches.push({ builder: new BatchBuilder(), compression });
    }
    batches.at(-1)!.builder.add(key, value, timestampMs, headers);
  }
  return batches;
}

/**
 * The batch size limit, which is below Kafka's default maximum. A larger message is sent in its own
 * batch.
 */
const MAX_BATCH_BYTES = 900_000;

/**
 * Returns the default consumer group for a target. Targets without a cluster id share one group.
 */
function groupFor({ id }: RemoteCluster): string {
  const group = `mirror-${id ?? "target"}`;
  return isValidName(group) ? group : "mirror-target";
}
