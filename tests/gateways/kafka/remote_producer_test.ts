/**
 * These tests check the producer for external Kafka clusters after a batch with an unknown outcome.
 */

import { assertEquals, assertRejects } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { readBatchHeader } from "../../../lib/protocol/batch/batch_header.ts";
import { BatchBuilder } from "../../../lib/protocol/batch/batch_writer.ts";
import type { RemoteCluster } from "../../../lib/gateways/kafka/remote/cluster.ts";
import { RemoteProducer } from "../../../lib/gateways/kafka/remote/producer.ts";
import { VirtualClock } from "../../support/virtual_time.ts";

interface ProduceRequest {
  readonly topicData: readonly { partitionData: readonly { records: Uint8Array[] }[] }[];
}

Deno.test("the batch after one that timed out is not mistaken for its duplicate", async () => {
  const stored: string[] = [];
  let producers = 0;
  let losesResponses = true;
  const cluster = {
    refresh: () => Promise.resolve(),
    callAnyBroker: () =>
      Promise.resolve({ errorCode: 0, producerId: ++producers, producerEpoch: 0 }),
    callLeader(...[, , , , request]: [string, number, string, number, ProduceRequest]) {
      const header = readBatchHeader(request.topicData[0].partitionData[0].records[0]);
      const key = `${header.producerId} ${header.baseSequence}`;
      if (!stored.includes(key)) stored.push(key);
      if (losesResponses) return Promise.reject(new TrilogError("unavailable", "no response"));
      const partitionResponses = [{ errorCode: 0, baseOffset: stored.indexOf(key) }];
      return Promise.resolve({ responses: [{ partitionResponses }] });
    },
  };
  const clock = new VirtualClock();
  const producer = new RemoteProducer(cluster as unknown as RemoteCluster, clock, 1_000);
  const send = (value: string) => {
    const batch = new BatchBuilder();
    batch.add(null, utf8(value), 0);
    return clock.settle(producer.send("t", 0, batch, "none"));
  };
  await assertRejects(() => send("first"), TrilogError);
  losesResponses = false;
  assertEquals([await send("second"), await send("third")], [1, 2]);
});

Deno.test("a retry keeps its producer id although another partition needs a new one", async () => {
  const stored = new Set<string>();
  let producers = 0;
  // Partition 0 stores its batch but times out three times. Partition 1 reports a gap meanwhile.
  const codes = [[7, 7, 7], [7, 45]];
  const cluster = {
    refresh: () => Promise.resolve(),
    callAnyBroker: () =>
      Promise.resolve({ errorCode: 0, producerId: ++producers, producerEpoch: 0 }),
    callLeader(...[, partition, , , request]: [string, number, string, number, ProduceRequest]) {
      const header = readBatchHeader(request.topicData[0].partitionData[0].records[0]);
      if (partition === 0) stored.add(`${header.producerId} ${header.baseSequence}`);
      const partitionResponses = [{ errorCode: codes[partition].shift() ?? 0, baseOffset: 0 }];
      return Promise.resolve({ responses: [{ partitionResponses }] });
    },
  };
  const clock = new VirtualClock();
  const producer = new RemoteProducer(cluster as unknown as RemoteCluster, clock, 60_000);
  await clock.settle(Promise.all([0, 1].map((partition) => {
    const batch = new BatchBuilder();
    batch.add(null, utf8("value"), 0);
    return producer.send("t", partition, batch, "none");
  })));
  assertEquals([stored.size, codes], [1, [[], []]]);
});
