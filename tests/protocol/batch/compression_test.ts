/**
 * These tests check the compression codecs against data from other implementations and against
 * corrupt input.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { concatBytes, displayText, utf8, viewOf } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { recordsOf, validateBatch } from "../../../lib/protocol/batch/batch_reader.ts";
import { compress, decompress } from "../../../lib/protocol/batch/compression.ts";
import { xxHash32 } from "../../../lib/protocol/batch/xxhash32.ts";
import { randomBytes } from "./support.ts";
import { throwsWith } from "../../support/refusals.ts";
/**
 * The recorded data was written by libsnappy 1.1.9, the lz4 tool 1.9.4, python-lz4 and kafka-python
 * 2.0.2.
 */
import recorded from "./recorded.json" with { type: "json" };

const codecs = ["snappy", "lz4"] as const;
const LIMIT = 200_000;

/** The text from which the recorded data was made, or a prefix of it. */
const text = utf8(
  Array.from({ length: 4_000 }, (_, at) => `${at % 97} squared is ${(at % 97) ** 2}\n`).join(""),
);

for (const codec of codecs) {
  for (const [name, data] of Object.entries(recorded[codec])) {
    Deno.test(`${codec} of another program is read: ${name}`, () => {
      const unpacked = decompress(codec, Uint8Array.fromBase64(data), LIMIT);
      assert(unpacked.length >= 1_500);
      assertEquals(unpacked, text.subarray(0, unpacked.length));
    });
  }

  Deno.test(`all kinds of bytes survive a round trip through ${codec}`, () => {
    const random = new Prng(21);
    for (let run = 0; run < 150; run += 1) {
      const length = random.below(run % 10 === 0 ? 150_000 : 2_000);
      const alphabet = random.pick([1, 2, 4, 30, 256]);
      const bytes = randomBytes(random, length, alphabet);
      const repeated = concatBytes([bytes, bytes.subarray(random.below(length + 1)), bytes]);
      for (const plain of [bytes, repeated]) {
        const packed = compress(codec, plain);
        assertEquals(decompress(codec, packed, plain.length), plain);
        if (plain.length === 0) continue;
        throwsWith("message_too_large", () => decompress(codec, packed, plain.length - 1));
      }
    }
  });

  Deno.test(`corrupt and random ${codec} data is decoded or refused`, () => {
    const random = new Prng(22);
    const samples = [
      ...Object.values(recorded[codec]).map((data) => Uint8Array.fromBase64(data)),
      compress(codec, text.subarray(0, 3_000)),
    ];
    let refused = 0;
    for (let run = 0; run < 20_000; run += 1) {
      const data = run % 2 === 0 ? randomBytes(random, random.below(12)) : damaged(random, samples);
      try {
        assert(decompress(codec, data, LIMIT).length <= LIMIT);
      } catch (thrown) {
        assert(thrown instanceof TrilogError, String(thrown));
        assert(["invalid_batch", "message_too_large"].includes(thrown.code), thrown.code);
        refused += 1;
      }
    }
    assert(refused > 10_000);
  });

  Deno.test(`a batch that kafka-python compressed with ${codec} is read`, () => {
    const batch = Uint8Array.fromBase64(recorded.v2[codec]);
    assertEquals(validateBatch(batch).compression, codec);
    const read = [...recordsOf(batch)];
    assertEquals(read.map(({ key }) => key && displayText(key)), ["key 0", null, "key 2"]);
    assertEquals(read[1].value, utf8("value 1 ".repeat(20)));
    assertEquals(read[2].headers, [{ key: "colour", value: utf8("blue") }]);
  });
}

/** Returns a sample with some bytes changed, a part removed, or its end truncated. */
function damaged(random: Prng, samples: readonly Uint8Array[]): Uint8Array {
  const sample = random.pick(samples).slice();
  for (let count = random.between(1, 4); count > 0; count -= 1) {
    sample[random.below(random.chance(0.5) ? 24 : sample.length)] = random.below(256);
  }
  if (random.chance(0.6)) return sample;
  const from = random.below(sample.length);
  const to = random.chance(0.5) ? sample.length : random.between(from, sample.length);
  return concatBytes([sample.subarray(0, from), sample.subarray(to)]);
}

Deno.test("memory is allocated for the actual data, not for the declared size", () => {
  const claim = Uint8Array.of(0xff, 0xff, 0xff, 0x7f, 0, 0x61);
  assertThrows(() => decompress("snappy", claim, LIMIT), TrilogError, "cut off");
  const bomb = compress("lz4", new Uint8Array(8 * LIMIT));
  assert(bomb.length < LIMIT / 10);
  assertThrows(() => decompress("lz4", bomb, LIMIT), TrilogError, "when unpacked");
});

Deno.test("an lz4 frame is refused where one of its checksums is wrong", () => {
  const [, withSums] = Object.values(recorded.lz4).map((data) => Uint8Array.fromBase64(data));
  const partitionRef = {
    header: 14,
    block: 15 + 4 + viewOf(withSums).getUint32(15, true),
    end: -1,
  };
  for (const at of Object.values(partitionRef)) {
    const changed = withSums.slice();
    changed[at < 0 ? changed.length + at : at] ^= 1;
    assertThrows(() => decompress("lz4", changed, LIMIT), TrilogError, "checksum");
  }
});

Deno.test("32-bit xxHash matches the values of its specification", () => {
  const values: [string, number][] = [
    ["", 0x02cc5d05],
    ["a", 0x550d7456],
    ["abc", 0x32d153ff],
    ["Nobody inspects the spammish repetition", 0xe2293b2f],
  ];
  for (const [plain, hash] of values) assertEquals(xxHash32(utf8(plain)), hash);
});

Deno.test("barely compressible data survives every codec, and exceeds a limit that is one byte smaller", () => {
  const random = new Prng(23);
  for (const codec of ["gzip", "zstd", "snappy", "lz4"] as const) {
    for (const length of [0, 1, 16_384, 131_072, 200_000]) {
      const bytes = randomBytes(random, length, 256);
      const packed = compress(codec, bytes);
      assertEquals(decompress(codec, packed, Math.max(1, length)), bytes, `${codec} ${length}`);
      if (length < 2) continue;
      throwsWith("message_too_large", () => decompress(codec, packed, length - 1));
    }
  }
});

Deno.test("attack: bytes after the compressed data are refused, not skipped", () => {
  const bytes = utf8("x".repeat(1_000));
  for (const codec of ["gzip", "zstd", "snappy", "lz4"] as const) {
    const longer = concatBytes([compress(codec, bytes), new Uint8Array(9).fill(5)]);
    throwsWith("invalid_batch", () => decompress(codec, longer, LIMIT));
  }
});
