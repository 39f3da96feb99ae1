/** These tests act as a client whose runtime has no zstd. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { textOf } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { PartitionReads, recordsFrom } from "../../lib/client/consumer/partition_reads.ts";
import { compressionOption } from "../../lib/client/producer/producer_options.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

Deno.test("a client without zstd gets every message, and no zstd batch", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1 });
  const { client } = cluster.program;
  await cluster.settle((async () => {
    await client.createTopic("mail");
    const sent = [];
    for (const compression of ["none", "zstd", "gzip", "zstd"]) {
      const producer = client.producer({ compression });
      sent.push(compression.repeat(1_000));
      await producer.send("mail", { value: sent.at(-1) });
      await producer.stop();
    }
    const options = () => ({ deadlineMs: 5_000 });
    const reads = new PartitionReads(client, { topic: "mail", partition: 0 }, options, false);
    const values = [];
    while (values.length < sent.length) {
      const records = recordsFrom(await reads.fetch(values.length, 9_000), values.length);
      assert(records.length > 0 && records.every(({ compression }) => compression !== "zstd"));
      values.push(...records.map(({ value }) => textOf(value)));
    }
    assertEquals(values, sent);
  })());
});

Deno.test("a client without zstd refuses that compression before it sends anything", () => {
  assertThrows(() => compressionOption("zstd", false), TrilogError, "Node.js 22.15");
  assertEquals(compressionOption("gzip", false), "gzip");
  assertEquals(compressionOption("zstd", true), "zstd");
});
