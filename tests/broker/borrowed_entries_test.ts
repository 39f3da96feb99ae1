/**
 * This test checks that followers receive the right bytes, although their leader sends large entries
 * without copying them. A simulated deployment overwrites released buffers, and
 * fails if borrowed bytes change before they are written.
 */

import { assert, assertEquals } from "@std/assert";
import { equalBytes } from "../../lib/base/encoding/bytes.ts";
import { crc32c } from "../../lib/base/encoding/crc32c.ts";
import { batchesIn, recordsOf } from "../../lib/protocol/batch/batch_reader.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { batchWith } from "../protocol/batch/support.ts";
import { fetchRequest, produceRequest, RawKafkaClient } from "../gateways/kafka/client.ts";
import { before } from "../consensus/storage/hooks.ts";

const valueAt = (offset: number) => new Uint8Array(100_000).fill(offset + 1);

Deno.test("slow, killed and returning followers store what was produced, while a consumer reads it", async () => {
  const options = { managers: 1, segmentBytes: 2 ** 26, hasOracles: false };
  const cluster = await VirtualCluster.start(1, options);
  const { deployment: { brokers, links }, program } = cluster;
  await cluster.settle(cluster.createTopic("g"));
  const replicaOn = (machine) => machine.broker?.servedReplica("g", 0)?.replica;
  await cluster.until("a leader", () => brokers.some((machine) => replicaOn(machine)?.isLeader));
  await cluster.run(2_000);
  const leader = brokers.find((machine) => replicaOn(machine).isLeader)!;
  const slow = brokers.find((machine) => machine !== leader)!;
  const kafka = await cluster.settle(RawKafkaClient.connect(leader.address, program.sockets));
  // A fetch writes offsets into the batches that it has read, and then releases their buffer.
  const consume = async (offset: number) => {
    const request = fetchRequest(offset, { maxBytes: 1 });
    const { responses } = await cluster.settle(kafka.ask("Fetch", 11, request));
    const [batch] = batchesIn(responses[0].partitions[0].records);
    assert(equalBytes([...recordsOf(batch)][0].value, valueAt(offset)));
  };
  links.clog(leader.name, slow.name, 100);
  for (let offset = 0; offset < 40; offset += 1) {
    if (offset === 20) slow.stop("kill");
    const request = produceRequest(batchWith([{ value: valueAt(offset) }]));
    const { responses } = await cluster.settle(kafka.ask("Produce", 8, request));
    assertEquals(responses[0].partitionResponses[0].baseOffset, offset);
    await consume(offset);
  }
  let catchUpReads = 0;
  before(replicaOn(leader).repair, "read", (_from, _bytes, onRepaired) => {
    if (onRepaired !== undefined) catchUpReads += 1;
  });
  slow.start();
  const { appliedIndex } = replicaOn(leader);
  for (let step = 0; !(replicaOn(slow)?.appliedIndex >= appliedIndex); step += 1) {
    assert(step < 200, "the follower catches up");
    await cluster.run(50);
    await consume(39 - step % 30);
  }
  assert(catchUpReads > 0, "the follower has caught up from the leader's disk");
  const checksumsOn = (machine) =>
    Array.from(
      { length: appliedIndex },
      (_, at) => crc32c(replicaOn(machine).store.read(at + 1, 0)[0].data),
    );
  for (const machine of brokers) assertEquals(checksumsOn(machine), checksumsOn(leader));
});
