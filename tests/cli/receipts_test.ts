/**
 * These tests check receipts against in-memory topics, to define which messages count as lost,
 * changed and dropped.
 */

import { sleep } from "../../lib/base/time/clock.ts";
import type { Packable } from "../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../lib/base/prng.ts";
import { BatchBuilder } from "../../lib/protocol/batch/batch_writer.ts";
import { Client } from "../../lib/client/client.ts";
import { fetchMethod, listOffsetsMethod, metadataUpdateMethod } from "../../lib/protocol/mod.ts";
import { topicsOf } from "../../lib/cli/verify/topics.ts";
import { topicOf } from "../client/topic_metadata.ts";
import { rejectsWith } from "../support/refusals.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { assertEquals, assertThrows } from "@std/assert";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { receiptLine, Receipts } from "../../lib/cli/verify/receipts.ts";

function receipt(offset: number, value: string): string {
  return receiptLine("t", { value }, { partition: 0, offset });
}

/**
 * Checks a receipt file. `stored` holds the values by offset, and retention has deleted everything
 * before `droppedTo`.
 */
function verdictOf(file: string, stored: Record<number, string>, droppedTo = 0) {
  const receipts = new Receipts();
  for (const line of file.split("\n")) receipts.add(line);
  return receipts.check({
    async *read() {
      yield Object.entries(stored)
        .map(([offset, value]) => ({ offset: Number(offset), key: null, value: utf8(value) }));
    },
    dropped: () => Promise.resolve((offset) => offset < droppedTo),
  });
}

Deno.test("receipts: a reused offset does not hide the loss of its earlier message", async () => {
  const file = receipt(0, "a") + receipt(1, "before the restore") + receipt(1, "after it");
  const { acknowledged, named } = await verdictOf(file, { 0: "a", 1: "after it" });
  assertEquals([acknowledged, named], [3, ["changed t/0@1"]]);
});

Deno.test("receipts: a missing message counts as dropped only if retention explains it, and otherwise as lost", async () => {
  const file = receipt(0, "a") + receipt(1, "b") + receipt(2, "c");
  const { dropped, named } = await verdictOf(file, { 2: "c" }, 1);
  assertEquals([dropped, named], [1, ["lost t/0@1"]]);
});

Deno.test("receipts: a producer may be killed at any byte, and another one may append", async () => {
  const cut = receipt(1, "b").trimEnd();
  for (let bytes = 1; bytes <= cut.length; bytes += 1) {
    for (const next of ["", receipt(2, "c")]) {
      const file = receipt(0, "a") + cut.slice(0, bytes) + next;
      const { acknowledged, unfinished, named } = await verdictOf(file, { 0: "a", 1: "b", 2: "c" });
      const whole = Number(bytes === cut.length);
      const expected = [1 + whole + Number(next !== ""), 1 - whole, []];
      assertEquals([acknowledged, unfinished, named], expected, file);
    }
  }
});

Deno.test("receipts: a file that is not a receipt file is refused", () => {
  for (const line of ["hello", '{"topic":"t"}', "[1]"]) {
    assertThrows(() => new Receipts().add(line), TrilogError, "line 1 was not written by");
  }
});

Deno.test("receipts: the check waits up to --timeout for a partition without a leader", async () => {
  const verdictWithin = (patienceMs: number) => {
    const clock = new VirtualClock();
    const brokers = [{ id: "b1", replicaId: "r1", address: "b1:1", rack: "", alive: true }];
    const metadata = { clusterId: "c", version: 1, topics: [topicOf("t")], brokers, managers: [] };
    const batch = new BatchBuilder();
    batch.add(null, utf8("a"), 0);
    const batches = [batch.finish()];
    const responses: Readonly<Record<string, Packable>> = {
      [listOffsetsMethod.name]: listOffsetsMethod.answer.encode({ offset: 1 }),
      [fetchMethod.name]: fetchMethod.answer.encode({ batches, startOffset: 0, endOffset: 1 }),
    };
    // The partition loses its leader again after the first response.
    const ledMs = { [listOffsetsMethod.name]: 40_000, [fetchMethod.name]: 80_000 };
    const call = async (_: string, method: string) => {
      await sleep(clock, 1);
      if (method === metadataUpdateMethod.name) {
        return metadataUpdateMethod.answer.encode({ metadata });
      }
      if (clock.nowMs > ledMs[method]) return responses[method];
      throw new TrilogError("not_leader", "Cannot answer: there is no leader");
    };
    const random = new Prng(1);
    const client = Client.unconnected({ bootstrap: ["m1:1"], caller: { call }, clock, random });
    const receipts = new Receipts();
    receipts.add(receipt(0, "a"));
    return clock.settle(receipts.check(topicsOf(client, patienceMs))).finally(() => client.close());
  };
  const { acknowledged, named } = await verdictWithin(45_000);
  assertEquals([acknowledged, named], [1, []]);
  await rejectsWith("unavailable", () => verdictWithin(35_000));
});
