import { assertEquals } from "@std/assert";
import { sleep } from "../../../lib/base/clock.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import type { PartitionRequests } from "../../../lib/queue/client/access.ts";
import { ConsumedPartition } from "../../../lib/queue/client/consumed_partition.ts";
import { consumerSettings } from "../../../lib/queue/client/consumer_options.ts";
import type { FetchRequest } from "../../../lib/queue/protocol/mod.ts";
import { VirtualClock } from "../../virtual_time.ts";

/**
 * Seeks to 7 so many microtask turns after the answer that there is nothing at the committed offset
 * has arrived. Returns the offset that is read in the end.
 */
async function seekAfter(turns: number, onBehind: "earliest" | "fail"): Promise<number> {
  const clock = new VirtualClock();
  let fetched = -1;
  const answer = async (name: string, request: unknown): Promise<unknown> => {
    if (name !== "broker.fetch") return { offset: 3 };
    fetched = (request as FetchRequest).offset;
    await sleep(clock, 10);
    if (fetched !== 3) return { batches: [], startOffset: 5, endOffset: fetched };
    void seekLater();
    throw new TrilogError("offset_out_of_range", "Cannot fetch at 3: it goes from 5 to 9");
  };
  const access = {
    clock,
    random: new Prng(1),
    partitionRequest: (_topic, _partition, { name }, request) => answer(name, request),
  } as PartitionRequests;
  const grant = { topic: "t", partition: 0, groupId: "p/1/0", generation: 1, born: 1 };
  const partition = new ConsumedPartition(access, { ...grant, revoked: false, isAdded: false }, {
    ...consumerSettings({ onBehind, autoCommit: false }),
    group: "g",
    member: "m",
    signal: new AbortController().signal,
    onNews: () => {},
    onEnded: () => {},
    onFailed: () => {},
  });
  const seekLater = async () => {
    for (let turn = 0; turn < turns; turn += 1) await undefined;
    partition.seek(7);
  };
  partition.start();
  for (let turn = 0; turn < 100; turn += 1) await undefined;
  await clock.runTo(100);
  partition.end();
  return fetched;
}

Deno.test("a seek counts however close it comes to the refusal of the offset before", async () => {
  for (const onBehind of ["fail", "earliest"] as const) {
    for (let turns = 0; turns < 40; turns += 1) {
      assertEquals(await seekAfter(turns, onBehind), 7, `${onBehind}, after ${turns} turns`);
    }
  }
});
