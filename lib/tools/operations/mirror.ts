/** Copies topics to a Kafka cluster, and goes on where it stopped: for `trilog mirror`. */

import { TrilogError } from "../../base/errors.ts";
import { isValidName } from "../../base/limits.ts";
import { systemClock } from "../../base/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { BatchBuilder } from "../../queue/batch/batch_writer.ts";
import type { Client } from "../../queue/client/client.ts";
import type { Message, MessageBatch } from "../../queue/client/message.ts";
import { RemoteCluster } from "../../queue/kafka/remote/cluster.ts";
import type { RemoteUser } from "../../queue/kafka/remote/login.ts";
import { RemoteProducer } from "../../queue/kafka/remote/producer.ts";
import type { Invocation, Telling } from "../cli/command.ts";
import { followFlag, queueFlags } from "../cli/common_flags.ts";
import type { FlagValues } from "../cli/flags.ts";
import { exitStatus } from "../cli/program.ts";
import { workInGroup } from "./group_loop.ts";
import { readSecret } from "../credentials/secrets.ts";
import { withClient } from "./queue_client.ts";
import { clientSockets } from "../credentials/tls_files.ts";
import { readingProgress } from "./reading_progress.ts";

export const mirrorFlags = {
  to: { type: "addresses", required: true, help: "some brokers of the target" },
  toTlsCa: {
    type: "path",
    help: "connect to the target by TLS; this authority signed its certificates (or: system)",
  },
  toUser: { type: "string", help: "user to log in to the target as, by SCRAM" },
  toPasswordFile: { type: "path", help: "file with that user's password" },
  group: { type: "name", help: "the consumer group that keeps the position" },
  follow: followFlag,
  timeout: {
    type: "duration",
    default: "30s",
    help: "a message that the target does not take for this long ends the command",
  },
  ...queueFlags,
} as const;

type MirrorFlags = FlagValues<typeof mirrorFlags>;

/** Copies until the end that there was at the start, or with `follow` until the signal. */
export async function mirror(
  { flags, args, ...telling }: Invocation<MirrorFlags, { readonly topic: readonly string[] }>,
): Promise<number> {
  const { topic: topics } = args;
  if (topics.length === 0) throw new TrilogError("usage", "Cannot mirror: name the topics to copy");
  const target = newTarget(flags);
  const copy = (client: Client) => copyTopics(client, target, { ...flags, topics }, telling);
  await withClient(flags, copy, { signal: telling.signal }).finally(() => target.close());
  return exitStatus.done;
}

async function copyTopics(
  client: Client,
  target: RemoteCluster,
  { topics, follow, timeout, group }: MirrorFlags & { readonly topics: readonly string[] },
  telling: Telling,
): Promise<void> {
  const { terminal, json, signal } = telling;
  const reading = { topics, follow, verb: "copied" };
  const { progress, onLoss, onWaiting } = readingProgress(client, reading, telling);
  const producer = new RemoteProducer(target, systemClock, timeout);
  const copy = async ({ topic, partition, messages }: MessageBatch) => {
    // The source's topic may have gained partitions since.
    if (partition >= target.partitionCount(topic)) {
      await target.ensureTopic(topic, partition + 1, timeout);
    }
    for (const part of partsOf(messages)) {
      await producer.send(topic, partition, part.builder, part.compression);
    }
    for (const { key, value } of messages) {
      progress.add(1, (key?.length ?? 0) + (value?.length ?? 0));
    }
    if (!json) return;
    const place = { topic, partition, offset: messages[0].offset };
    await terminal.print(JSON.stringify({ ...place, messages: messages.length }));
  };
  await progress.during(async () => {
    await refuseItself(client, target);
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
      room: () => Infinity,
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

/** A copy of a topic into itself doubles it, and with --follow never ends. */
async function refuseItself(client: Client, target: RemoteCluster): Promise<void> {
  await target.refresh();
  const { clusterId } = await client.refresh();
  if (target.id !== clusterId) return;
  const state = "--to names the cluster that the topics are in";
  throw new TrilogError("invalid_argument", `Cannot mirror: ${state}`);
}

/** The user of the target; null without `--to-user`. */
function targetUser({ toUser, toPasswordFile }: MirrorFlags): RemoteUser | null {
  if (toUser === undefined && toPasswordFile === undefined) return null;
  if (toUser !== undefined && toPasswordFile !== undefined) {
    return { name: toUser, password: readSecret(toPasswordFile, "password", {}) };
  }
  throw new TrilogError(
    "usage",
    "Cannot log in to the target: it takes a user and a password file",
  );
}

/** Messages that follow each other and were compressed alike, in one batch each. */
function partsOf(messages: readonly Message[]) {
  const parts: { builder: BatchBuilder; compression: Message["compression"] }[] = [];
  for (const { key, value, timestampMs, headers, compression } of messages) {
    const sizeBytes = (key?.length ?? 0) + (value?.length ?? 0) +
      headers.reduce((sum, header) => sum + header.key.length + (header.value?.length ?? 0), 0);
    const last = parts.at(-1);
    const hasRoom = last !== undefined && last.builder.sizeBytes + sizeBytes <= MOST_BATCH_BYTES;
    if (!hasRoom || last.compression !== compression) {
      parts.push({ builder: new BatchBuilder(), compression });
    }
    parts.at(-1)!.builder.add(key, value, timestampMs, headers);
  }
  return parts;
}

/** Below what Kafka takes where its settings were not changed; a larger message goes alone. */
const MOST_BATCH_BYTES = 900_000;

/** A position for each target; clusters that have no name share one. */
function groupFor({ id }: RemoteCluster): string {
  const group = `mirror-${id ?? "target"}`;
  return isValidName(group) ? group : "mirror-target";
}
