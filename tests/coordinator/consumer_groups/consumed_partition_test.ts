/**
 * This test checks a race between a seek and a fetch that fails because the committed offset is out
 * of range.
 */

import { assertEquals } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import type { PartitionRequests } from "../../../lib/client/connection/access.ts";
import { ConsumedPartition } from "../../../lib/client/consumer/consumed_partition.ts";
import { consumerSettings } from "../../../lib/client/consumer/consumer_options.ts";
import type { FetchRequest } from "../../../lib/protocol/mod.ts";
import { VirtualClock } from "../../support/virtual_time.ts";

/**
 * Seeks to offset 7 the given number of microtasks after the out-of-range response has arrived.
 * Returns the offset that is finally fetched.
 */
async function seekAfter(microtasks: number, onBehind: "earliest" | "fail"): Promise<number> {
  const clock = new VirtualClock();
  let fetched = -1;
  const response = async (name: string, request: unknown): Promise<unknown> => {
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
    partitionRequest: (_topic, _partition, { name }, request) => response(name, request),
  } as PartitionRequests;
  const grant = { topic: "t", partition: 0, raftGroupId: "p/1/0", generation: 1, born: 1 };
  const partition = new ConsumedPartition(access, { ...grant, revoked: false, isAdded: false }, {
    ...consumerSettings({ onBehind, autoCommit: false }),
    group: "g",
    member: "m",
    signal: new AbortController().signal,
    onUpdate: () => {},
    onEnded: () => {},
    onFailed: () => {},
  });
  const seekLater = async () => {
    for (let turn = 0; turn < microtasks; turn += 1) await undefined;
    partition.seek(7);
  };
  partition.start();
  for (let turn = 0; turn < 100; turn += 1) await undefined;
  await clock.runTo(100);
  partition.end();
  return fetched;
}

Deno.test("a seek takes effect however closely it follows an out-of-range response", async () => {
  for (const onBehind of ["fail", "earliest"] as const) {
    for (let microtasks = 0; microtasks < 40; microtasks += 1) {
      assertEquals(
        await seekAfter(microtasks, onBehind),
        7,
        `${onBehind}, after ${microtasks} turns`,
      );
    }
  }
});
