/** This module runs a single broker on virtual time, and corrupts and salvages its logs. */

import { displayText, utf8 } from "../../lib/base/encoding/bytes.ts";
import { recordsOf } from "../../lib/protocol/batch/batch_reader.ts";
import { fetchMethod, planSalvageMethod, recoverPartitionMethod } from "../../lib/protocol/mod.ts";
import { callMethod } from "../../lib/protocol/calls.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

export const NEXT_EPOCH = 10 ** 12;

export async function start(segmentBytes = 16_384, overrides = {}) {
  const options = { managers: 1, brokers: 1, segmentBytes, journalBytes: 0, hasOracles: false };
  const cluster = await VirtualCluster.start(
    1,
    { ...options, retentionEveryMs: 500, ...overrides },
  );
  const { program: { client }, deployment: { brokers: [machine] } } = cluster;
  const producer = client.producer({ lingerMs: 0 });
  const send = (text: string, key = text) =>
    cluster.settle(producer.send("t", { key: utf8(key), value: utf8(text.padEnd(1_000)) }));
  const recordOf = (topic = "t", partition = 0) =>
    cluster.deployment.metadata.topics.get(topic).partitions[partition];
  const filesOf = (suffix: string, record = recordOf()) => {
    const { directory } = machine.broker.hosting.get(record.raftGroupId);
    return machine.disk.durableFiles().map(({ path }) => path)
      .filter((path) => path.startsWith(directory) && path.endsWith(suffix)).sort();
  };
  /** Corrupts the last occurrence of a text in the segments, and restarts the broker. */
  const corrupt = async (text: string, record = recordOf()) => {
    await cluster.run(3_000);
    const positionIn = (path: string) =>
      new TextDecoder("latin1").decode(machine.disk.contentOf(path).durable).lastIndexOf(text);
    const path = filesOf(".segment", record).findLast((path) => positionIn(path) >= 0);
    await corruptAt(path, positionIn(path));
  };
  const corruptAt = async (path: string, position: number) => {
    machine.stop("kill");
    machine.disk.corrupt(path, position, 0xff);
    machine.start();
    await cluster.run(3_000);
  };
  const messages = async () => {
    const found: string[] = [];
    for (let offset = machine.broker.servedReplica("t", 0).startOffset;;) {
      const request = {
        offset,
        maxBytes: 2 ** 20,
        minBytes: 1,
        maxWaitMs: 0,
        isolation: "linearizable",
      };
      const { batches } = await cluster.settle(
        client.partitionRequest("t", 0, fetchMethod, request, { deadlineMs: 5_000 }),
      );
      const records = batches.flatMap((batch) => [...recordsOf(batch)]).filter((one) =>
        one.offset >= offset
      );
      if (records.length === 0) return found;
      found.push(...records.map((one) => `${one.offset}:${displayText(one.value).trim()}`));
      offset = records.at(-1).offset + 1;
    }
  };
  const request = async (topic = "t", partition = 0) => {
    const { raftGroupId, epoch } = recordOf(topic, partition);
    await cluster.until(
      "the quarantine is known",
      () => recordOf(topic, partition).quarantined.length > 0,
    );
    const { address, process: { caller } } = machine.broker;
    const plan = await cluster.settle(
      callMethod(caller, address, planSalvageMethod, { raftGroupId, epoch }, 10_000),
    );
    const fields = { topic, partition, epoch, survivor: machine.replicaId, quorums: [] };
    const endOffset = epoch * NEXT_EPOCH;
    const requestId = `${raftGroupId}@${epoch}`;
    await cluster.settle(
      client.managers.request(recoverPartitionMethod, { ...fields, requestId, endOffset }, 10_000),
    );
    return plan;
  };
  const untilLed = (topic = "t", partition = 0) =>
    cluster.until(
      "it is led",
      () => machine.broker.servedReplica(topic, partition)?.replica.status().readReady === true,
    );
  const salvage = async (topic = "t", partition = 0) => {
    const plan = await request(topic, partition);
    await untilLed(topic, partition);
    return plan;
  };
  const sendMany = async (count: number) => {
    for (let at = 0; at < count; at += 1) await send(`m${at};`);
    return Array.from({ length: count }, (_, at) => `${at}:m${at};`);
  };
  /** Reads the corrupt entry of a closed segment, which quarantines the replica. */
  const readUntilQuarantined = () => messages().catch(() => {});
  const files = { filesOf, corrupt, corruptAt, readUntilQuarantined };
  return {
    cluster,
    client,
    machine,
    send,
    sendMany,
    messages,
    recordOf,
    request,
    untilLed,
    salvage,
    ...files,
  };
}
