import { assertEquals } from "@std/assert";
import type { KafkaRequest } from "../../../lib/queue/kafka/messages/mod.ts";
import { describeTopicPartitionsHandler } from "../../../lib/queue/kafka/metadata.ts";
import { PEER } from "./peer.ts";

Deno.test("pages of any size name each partition once, and each missing topic", async () => {
  const topic = (name: string, count: number) => ({
    name,
    errorCode: count === 0 ? 3 : 0,
    partitions: Array.from({ length: count }, (_, partitionIndex) => {
      return { errorCode: 0, partitionIndex, leaderId: 1, replicaNodes: [1], isrNodes: [1] };
    }),
  });
  const topics = [topic("c", 2), topic("a", 3), topic("b", 0)];
  const describe = describeTopicPartitionsHandler(() => ({ brokers: [], topics }));
  for (const responsePartitionLimit of [1, 2, 3, 4, 5, 6]) {
    const seen: string[] = [];
    let cursor: KafkaRequest<"DescribeTopicPartitions">["cursor"] = null;
    let pages = 0;
    do {
      const request: KafkaRequest<"DescribeTopicPartitions"> = {
        topics: [],
        responsePartitionLimit,
        cursor,
      };
      const page = (await describe(request, { version: 0, clientId: null, peer: PEER }))!;
      for (const { name, errorCode, partitions } of page.topics) {
        if (errorCode !== 0) seen.push(`no ${name}`);
        seen.push(...partitions.map(({ partitionIndex }) => `${name}${partitionIndex}`));
      }
      cursor = page.nextCursor;
      pages += 1;
    } while (cursor !== null);
    assertEquals(seen, ["a0", "a1", "a2", "no b", "c0", "c1"]);
    assertEquals(pages, Math.ceil(5 / responsePartitionLimit));
  }
});
