/** This test checks how `trilog produce` refuses a message that exceeds the topic's limit. */

import { assertRejects, assertThrows } from "@std/assert";
import { limits } from "../../lib/base/limits.ts";
import { lineReader } from "../../lib/cli/produce/message_readers.ts";
import { TopicLimit } from "../../lib/cli/produce/topic_limit.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

Deno.test("the refusal of a long line or a large value says how to raise the limit", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const limit = new TopicLimit(cluster.program.client, "orders");
  const line = new Uint8Array(limits.messageBytes + 1).fill(120);
  const advice = "`trilog topic alter orders --max-message-bytes SIZE`";
  const lines = limit.lines(ReadableStream.from([line]), ({ valueBytes }) => valueBytes);
  await cluster.settle(assertRejects(() => lines.next(), Error, advice));
  assertThrows(() => limit.checking(lineReader(undefined, { headers: [] }))(line), Error, advice);
});
