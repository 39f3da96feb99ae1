/** These tests check the order of a connection's responses, their writes and their buffers. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { ByteReservations } from "../../../lib/base/load/byte_reservations.ts";
import { concatBytes, int32At } from "../../../lib/base/encoding/bytes.ts";
import { KafkaConnection } from "../../../lib/gateways/kafka/connection.ts";
import { Dispatcher } from "../../../lib/gateways/kafka/dispatcher.ts";
import { UnreadResponses } from "../../../lib/gateways/kafka/fetch/fetching.ts";
import { FrameReader } from "../../../lib/gateways/kafka/wire/frame_reader.ts";
import { writeRequest } from "../../../lib/gateways/kafka/wire/frames.ts";
import { WireWriter } from "../../../lib/gateways/kafka/wire/wire.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { PEER } from "./peer.ts";

const ANSWER = { responses: [] };

/** Connects a client that sends Produce requests, whose correlation ids count from 0. */
async function connect(requests: number, bytesPerWrite = Infinity, batchBytes = 0) {
  const clock = new VirtualClock();
  const results = Array.from(
    { length: requests },
    () => Promise.withResolvers<typeof ANSWER | null>(),
  );
  const frames = results.map((_, correlationId) => {
    const header = { version: 7, correlationId, clientId: null };
    const partitionData = [{ index: 0, records: new Uint8Array(batchBytes) }];
    const topicData = batchBytes === 0 ? [] : [{ name: "t", partitionData }];
    return writeRequest("Produce", header, { acks: 1, timeoutMs: 1, topicData });
  });
  const throttle = new ByteReservations(clock, batchBytes);
  const writes: Uint8Array[] = [];
  const state = { started: 0, heldBytes: 0 };
  const connection = new KafkaConnection({
    socket: {
      read: () => new Promise(() => {}),
      write(bytes) {
        writes.push(bytes.slice(0, bytesPerWrite));
        return Promise.resolve(writes.at(-1)!.length);
      },
    },
    firstBytes: concatBytes(frames),
    clock,
    dispatcher: new Dispatcher({ Produce: () => results[state.started++].promise }),
    peer: { ...PEER },
    unreadResponses: new UnreadResponses(),
    hold: (bytes) => state.heldBytes = bytes,
    waitForTurn: (bytes) => throttle.reserveWithin(5_000, bytes, new AbortController().signal),
  });
  const served = connection.serve();
  await clock.run(1);
  return { clock, results, writes, state, served };
}

function correlationIdsIn(bytes: Uint8Array): number[] {
  const ids = [];
  for (let at = 0; at < bytes.length; at += 4 + int32At(bytes, at)) {
    ids.push(int32At(bytes, at + 4));
  }
  return ids;
}

Deno.test("responses that are ready together share a write, but none overtakes another", async () => {
  const { clock, results, writes, state } = await connect(6);
  for (const at of [5, 3, 1]) results[at].resolve(ANSWER);
  results[2].resolve(null);
  await clock.run(1);
  assertEquals(writes, []);
  assert(state.heldBytes > 0, "responses that wait count as held");
  results[0].resolve(ANSWER);
  await clock.run(1);
  results[4].resolve(ANSWER);
  await clock.run(1);
  assertEquals(writes.map(correlationIdsIn), [[0, 1, 3], [4, 5]]);
  assertEquals(state.heldBytes, 0);
});

Deno.test("responses arrive whole through a socket that accepts a few bytes at a time", async () => {
  const { clock, results, writes } = await connect(4, 5);
  for (const result of results) result.resolve(ANSWER);
  await clock.run(1);
  assertEquals(correlationIdsIn(concatBytes(writes)), [0, 1, 2, 3]);
});

Deno.test("a failed request closes the connection after the earlier responses", async () => {
  const { clock, results, writes, served } = await connect(3);
  results[1].reject(new Error("refused"));
  results[2].resolve(ANSWER);
  await clock.run(1);
  results[0].resolve(ANSWER);
  await assertRejects(() => served, Error, "refused");
  await clock.run(1);
  assertEquals(writes.map(correlationIdsIn), [[0]]);
});

Deno.test("a throttled request waits for an earlier response, but not for ever", async () => {
  const { clock, results, state, served } = await connect(3, Infinity, 100_000);
  assertEquals(state.started, 1);
  results[0].resolve(ANSWER);
  await clock.run(1);
  assertEquals(state.started, 2);
  await clock.run(5_000);
  await served;
  assertEquals(state.started, 2);
});

Deno.test("a frame is intact if its buffers grow and other frames are written meanwhile", () => {
  for (const sizes of [[10, 600, 5_000], [100, 40_000, 10, 600, 3_000], [70_000, 70_000]]) {
    const writer = new WireWriter();
    const parts = sizes.map((size, at) => new Uint8Array(size).fill(at + 1));
    for (const part of parts) {
      if (part.length > 10_000) writer.rawByReference(part);
      else writer.raw(part);
      new WireWriter().raw(new Uint8Array(500).fill(0xff));
    }
    assertEquals(writer.finishFrame().subarray(4).toHex(), concatBytes(parts).toHex());
  }
});

Deno.test("a long frame gets its whole buffer at once only if a similar one has arrived", async () => {
  const frameBytes = 1_000_000;
  const writer = new WireWriter();
  writer.raw(new Uint8Array(frameBytes));
  const frame = writer.finishFrame();
  let unread = concatBytes([frame, frame]);
  const growths: number[] = [];
  const read = (into: Uint8Array) => {
    const part = unread.subarray(0, into.length);
    into.set(part);
    unread = unread.subarray(part.length);
    return Promise.resolve(part.length);
  };
  const onGrowth = () => void growths.push(reader.extraBufferBytes);
  const reader: FrameReader = new FrameReader({ read }, new Uint8Array(0), onGrowth);
  assertEquals((await reader.next(frameBytes))?.length, frameBytes);
  assert(growths[0] < frameBytes / 4, "an unproven client must send bytes to get memory");
  growths.length = 0;
  assertEquals((await reader.next(frameBytes))?.length, frameBytes);
  assertEquals(growths.length, 1);
});
