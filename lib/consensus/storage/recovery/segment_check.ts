/**
 * A log does not open if any synced byte of its newest segment is damaged, so a running server checks
 * that segment again and again. The first check of a range parses its records. Later ones only compare
 * the range's checksum, which is many times cheaper.
 */

import { crc32 } from "node:zlib";
import { checkStart, Magic, PREAMBLE_BYTES } from "../file_format.ts";
import { RecordReader } from "../record.ts";
import type { Segment } from "../segment.ts";
import { corrupt, readOrCorrupt } from "./corrupt_file.ts";

const RANGE_BYTES = 64 * 1024;
/** Parsing small records takes about this many times as long as one checksum over them. */
const PARSING_COST_FACTOR = 8;

/** All logs of the process share this buffer, which is safe because each read is synchronous. */
const buffer = new Uint8Array(RANGE_BYTES);

export class SegmentCheck {
  /** The consecutive ranges from the start of the file whose records were found valid. */
  private readonly ranges: { readonly end: number; readonly checksum: number }[] = [];

  constructor(private readonly segment: Segment) {}

  /** See `RepairableLog.checkNewestSegment`. `limit` must be the end of a record. */
  *steps(limit: number): Generator<number, void, void> {
    const { ranges } = this;
    for (let at = 0, start = 0; start < limit; start = ranges[at].end, at += 1) {
      const isLastAndShort = at === ranges.length - 1 && ranges[at].end - start < RANGE_BYTES;
      if (isLastAndShort && ranges[at].end < limit) ranges.pop();
      const known = ranges.at(at);
      if (known !== undefined && this.checksumOf(start, known.end) === known.checksum) {
        yield (known.end - start) / PARSING_COST_FACTOR;
        continue;
      }
      const end = this.parse(start, known?.end ?? limit);
      ranges[at] = { end, checksum: this.checksumOf(start, end) };
      yield end - start;
    }
  }

  /** Verifies the records of one range, and returns its end. */
  private parse(start: number, limit: number): number {
    const { file, path, seed } = this.segment;
    if (start === 0) checkStart(file, Magic.segment, path);
    const reader = new RecordReader(file, path, seed, limit, RANGE_BYTES);
    let position = Math.max(start, PREAMBLE_BYTES);
    while (position < Math.min(start + RANGE_BYTES, limit)) {
      const record = reader.at(position);
      if (record === null) throw corrupt(path, position, "the bytes there fail their checksum");
      position = record.end;
    }
    return position;
  }

  private checksumOf(start: number, end: number): number {
    const { file, path } = this.segment;
    let checksum = 0;
    for (let position = start; position < end; position += RANGE_BYTES) {
      const part = buffer.subarray(0, Math.min(RANGE_BYTES, end - position));
      checksum = crc32(part.subarray(0, readOrCorrupt(file, path, position, part)), checksum);
    }
    return checksum;
  }
}
