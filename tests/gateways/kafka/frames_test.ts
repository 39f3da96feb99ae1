/** These tests check the encoding and decoding of Kafka frames, including malformed ones. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import {
  apiNameOf,
  readRequestBody,
  readRequestHeader,
  readResponse,
  writeRequest,
  writeResponse,
} from "../../../lib/gateways/kafka/wire/frames.ts";
import { type ApiName, apis } from "../../../lib/gateways/kafka/messages/mod.ts";
import { FRAME_LENGTH_BYTES, WireReader } from "../../../lib/gateways/kafka/wire/wire.ts";
import { sampleOf } from "./samples.ts";

const names = Object.keys(apis) as ApiName[];

/** Returns an encoded request or response of a random API and version. */
function randomFrame(random: Prng, part: "request" | "response") {
  const name = random.pick(names);
  const [from, to] = apis[name].versions;
  const header = { version: random.between(from, to), correlationId: random.below(2 ** 31) };
  const value = sampleOf(apis[name][part], header.version, random);
  const frame = part === "request"
    ? writeRequest(name, { ...header, clientId: random.pick([null, "me"]) }, value as never)
    : writeResponse(name, header, value as never);
  return { name, header, value, frame: frame.subarray(FRAME_LENGTH_BYTES) };
}

function read(frame: Uint8Array): unknown {
  const reader = new WireReader(frame);
  const { key, version } = readRequestHeader(reader);
  const name = apiNameOf(key);
  return name === undefined ? null : readRequestBody(reader, name, version).request;
}

Deno.test("every request and response round-trips in each version", () => {
  const random = new Prng(1);
  for (let round = 0; round < 2_000; round += 1) {
    const request = randomFrame(random, "request");
    assertEquals(read(request.frame), request.value);
    const { name, header, frame, value } = randomFrame(random, "response");
    assertEquals(readResponse(name, header, frame), value);
  }
});

Deno.test("a corrupt, truncated or random frame either decodes or is reported as malformed", () => {
  const random = new Prng(2);
  let refused = 0;
  for (let round = 0; round < 8_000; round += 1) {
    const { frame } = randomFrame(random, "request");
    for (let change = random.below(3); change >= 0; change -= 1) {
      frame[random.below(frame.length)] = random.pick([0, 1, 0x7f, 0x80, 0xff, random.below(256)]);
    }
    try {
      read(random.chance(0.3) ? frame.subarray(0, random.below(frame.length)) : frame);
    } catch (error) {
      assert(error instanceof TrilogError && error.code === "malformed", `${error}`);
      refused += 1;
    }
  }
  assert(refused > 1_000 && refused < 8_000, `${refused} of 8,000 were refused`);
});

Deno.test("an array whose length exceeds its frame is refused before it is allocated", () => {
  const request = writeRequest(
    "DeleteTopics",
    { version: 1, correlationId: 1, clientId: null },
    { topicNames: [], timeoutMs: 0 },
  ).subarray(FRAME_LENGTH_BYTES);
  const countAt = request.length - 8;
  request.set([0x7f, 0xff, 0xff, 0xff], countAt);
  const error = assertThrows(() => read(request), TrilogError);
  assertEquals(error.message, "Cannot read Kafka message: an array is longer than the limit");
});

Deno.test("unknown tagged fields and trailing bytes are skipped", () => {
  // The header and the body each end with a section of tagged fields, which contains field 5 with
  // two bytes.
  const tagged = [1, 5, 2, 9, 9];
  const header = [0, 18, 0, 3, 0, 0, 0, 7, 0, 1, 0x78, ...tagged];
  const request = Uint8Array.from([...header, 2, 0x61, 2, 0x62, ...tagged, 1, 2, 3]);
  assertEquals(read(request), {
    clientSoftwareName: "a",
    clientSoftwareVersion: "b",
    clusterId: null,
    nodeId: -1,
  });
});

Deno.test("an int64 beyond the safe integers is read as the nearest one", () => {
  const reader = new WireReader(
    new Uint8Array([0x7f, ...new Array(7).fill(0xff), 0x80, 0, 0, 0, 0, 0, 0, 0]),
  );
  assertEquals(reader.int64(), Number.MAX_SAFE_INTEGER);
  assertEquals(reader.int64(), Number.MIN_SAFE_INTEGER);
});
