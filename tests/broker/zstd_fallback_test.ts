/** This test acts as a client of 0.10.0 whose runtime has no zstd. */

import { assert, assertEquals } from "@std/assert";
import { textOf } from "../../lib/base/encoding/bytes.ts";
import { recordsFrom } from "../../lib/client/consumer/partition_reads.ts";
import { fetchWithoutZstdMethod } from "../../lib/protocol/mod.ts";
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
    const fetch = (offset: number) => {
      const request = {
        offset,
        maxBytes: 9_000,
        minBytes: 1,
        maxWaitMs: 0,
        isolation: "committed",
      };
      return client.partitionRequest("mail", 0, fetchWithoutZstdMethod, request, {
        deadlineMs: 5_000,
      });
    };
    const values = [];
    while (values.length < sent.length) {
      const records = recordsFrom(await fetch(values.length), values.length);
      assert(records.length > 0 && records.every(({ compression }) => compression !== "zstd"));
      values.push(...records.map(({ value }) => textOf(value)));
    }
    assertEquals(values, sent);
  })());
});
