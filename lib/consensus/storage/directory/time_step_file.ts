/**
 * This module manages the file `time-steps` in the root of a data directory, which exists once the
 * clocks have jumped forward. It is a small checksummed file (file_format.ts) that holds the records
 * of `multiraft/time/time_steps.ts` as MessagePack, and counts as missing if it is corrupt.
 */

import * as t from "../../../base/encoding/codec.ts";
import { pack, unpack } from "../../../base/encoding/msgpack.ts";
import { timeStep } from "../../../base/time/time_step.ts";
import { unlessCorrupt } from "../recovery/corrupt_file.ts";
import { type Disk, tryWrite } from "../disks/disk.ts";
import { encodeChecked, Magic, readChecked, replaceFile } from "../file_format.ts";
import { TIME_STEPS_FILE } from "./layout.ts";

const lag = t.record({
  /** The earliest timestamp that may be backdated. */
  fromMs: t.whole,
  /** How far the followed time is behind the wall clocks of most servers. */
  lagMs: t.whole,
  /** The same for this server's own clock, which need not have jumped. */
  ownLagMs: t.whole,
  /** The wall-clock time directly after the last jump. */
  jumpedToMs: t.whole,
});
/** A forward jump that logs have not followed yet. */
export type Lag = t.Decoded<typeof lag>;

const stepRecord = t.record({ lag: t.nullable(lag), steps: t.list(timeStep) });
export type StepRecord = t.Decoded<typeof stepRecord>;

const stepRecords = t.record({ cluster: stepRecord, settled: stepRecord });
export type StepRecords = t.Decoded<typeof stepRecords>;

export function readTimeSteps(disk: Disk): StepRecords | null {
  if (!disk.exists(TIME_STEPS_FILE)) return null;
  return unlessCorrupt(() => {
    const payload = readChecked(disk, TIME_STEPS_FILE, Magic.clockJump, 0);
    return stepRecords.decode(unpack(payload), "time steps");
  });
}

/** Replaces the file durably if the disk has space. */
export function writeTimeSteps(disk: Disk, records: StepRecords): void {
  const content = encodeChecked(Magic.clockJump, 0, pack(stepRecords.encode(records)));
  tryWrite(() => replaceFile(disk, "", TIME_STEPS_FILE, content));
}
