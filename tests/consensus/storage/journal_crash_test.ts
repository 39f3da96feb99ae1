/**
 * In these tests, several logs share a journal of a few pages, so that it is overwritten often. The
 * run crashes after each change to the disk. Everything that a log acknowledged must be present
 * after the replay, even if the replay itself crashes.
 */

import { assert } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import {
  openDataDirectory,
  replayBeforeOpen,
} from "../../../lib/consensus/storage/directory/identity.ts";
import type { Disk } from "../../../lib/consensus/storage/disks/disk.ts";
import { JournaledDisk } from "../../../lib/consensus/storage/journal/journaled_disk.ts";
import { unlessCorrupt } from "../../../lib/consensus/storage/recovery/corrupt_file.ts";
import type { LogStore } from "../../../lib/consensus/storage/store.ts";
import { EagerClock } from "../../base/eager_clock.ts";
import { command, commands, opening, openLog } from "./fixtures.ts";
import { type CrashMode, type Image, JournalDisk } from "./journal_disk.ts";
import { comparable, isValidAfterCrash, Recorder, stateOf } from "./recorder.ts";

const GROUPS = ["p/1/0", "p/2/0", "p/3/0"];
const JOURNAL_BYTES = 2 * 5 * 4096;
const SEGMENT_BYTES = 2_000;

interface Run {
  readonly disk: JournalDisk;
  readonly logs: readonly Recorder[];
}

function start(disk: JournalDisk): JournaledDisk {
  const journaled = new JournaledDisk(disk, JOURNAL_BYTES, new EagerClock());
  journaled.begin(openDataDirectory(disk, opening));
  return journaled;
}

function openAt(disk: Disk, at: number): LogStore {
  const directory = `groups/0000000${at + 1}`;
  return openLog(disk, { group: GROUPS[at], directory, segmentBytes: SEGMENT_BYTES });
}

function openLogs(disk: Disk): LogStore[] {
  return GROUPS.map((_, at) => openAt(disk, at));
}

/**
 * Records random event-loop turns, in each of which some logs get entries or a vote and are synced
 * together.
 */
async function record(turns: number, seed: number): Promise<Run> {
  const disk = new JournalDisk();
  const random = new Prng(seed);
  const logs = openLogs(start(disk)).map((log) => new Recorder(log, () => disk.count));
  for (let turn = 1; turn <= turns; turn += 1) {
    const dirty = logs.filter(() => random.chance(0.6));
    for (const log of dirty) {
      const last = log.log.lastIndex();
      // Occasionally replace the end of a log.
      const from = last > 2 && random.chance(0.2) ? last : last + 1;
      const hardState = random.chance(0.5) ? { term: turn, vote: "r1", commit: 0 } : null;
      log.append(hardState, commands(from, from + random.below(2), turn, random.between(20, 400)));
    }
    await Promise.all(dirty.map((log) => log.log.sync()));
    for (const log of dirty) log.acknowledge();
  }
  return { disk, logs };
}

/** Restarts from a crash image and checks that every log is in a valid state. */
function check(run: Run, count: number, image: Image, description: string): JournalDisk {
  return checkLogs(run, count, new JournalDisk(image), description);
}

function checkLogs(run: Run, count: number, disk: JournalDisk, description: string): JournalDisk {
  openDataDirectory(disk, opening);
  openLogs(disk).forEach((log, at) => {
    const found = stateOf(log);
    assert(
      isValidAfterCrash(run.logs[at], count, found),
      `${description}: ${GROUPS[at]} is ${comparable(found)}`,
    );
  });
  return disk;
}

const LOST: CrashMode = { kind: "lost" };

Deno.test("a crash anywhere while logs share a journal", async () => {
  const random = new Prng(2);
  const run = await record(20, 2);
  for (let count = 0; count <= run.disk.count; count += 1) {
    const others: CrashMode = count % 5 > 0 ? { kind: "shuffled", random } : { kind: "kept" };
    for (const mode of count % 4 > 0 ? [LOST] : [LOST, others]) {
      check(run, count, run.disk.imageAfter(count, mode), `${mode.kind} after ${count}`);
    }
  }
});

Deno.test("a crash during the replay of a journal", async () => {
  const random = new Prng(3);
  const run = await record(16, 5);
  for (let count = 20; count <= run.disk.count; count += 53) {
    const replaying = check(run, count, run.disk.imageAfter(count, LOST), `lost after ${count}`);
    for (let again = 0; again <= replaying.count; again += 1) {
      const mode = again % 2 === 0 ? LOST : { kind: "shuffled", random } as const;
      const description = `lost after ${count}, then ${mode.kind} after ${again}`;
      check(run, count, replaying.imageAfter(again, mode), description);
    }
  }
});

Deno.test("a crash while a journal is replayed before the directory is opened", async () => {
  const run = await record(16, 7);
  for (let count = 20; count <= run.disk.count; count += 97) {
    const description = `lost after ${count}`;
    const replaying = new JournalDisk(run.disk.imageAfter(count, LOST));
    await replayBeforeOpen(replaying, opening);
    for (let again = 0; again <= replaying.count; again += 1) {
      check(run, count, replaying.imageAfter(again, LOST), `${description}, then after ${again}`);
    }
    checkLogs(run, count, replaying, description);
  }
});

/** Yields images in which one byte of the journal is changed, at intervals of `step`. */
function* withCorruption(
  image: Image,
  step: number,
): Generator<{ description: string; image: Image }> {
  for (const path of ["journal/1", "journal/2"]) {
    for (let at = 0; at < image.get(path)!.length; at += step) {
      const bytes = image.get(path)!.slice();
      bytes[at] ^= 0x10;
      yield { description: `${path} at ${at}`, image: new Map([...image, [path, bytes]]) };
    }
  }
}

Deno.test("corruption in the journal is detected if a segment needs the bytes, and is otherwise harmless", async () => {
  const run = await record(18, 6);
  // No later batch proves that the newest one was synced, so here it holds only unacknowledged
  // data.
  for (const { log, state } of run.logs) log.append(null, [command(state.entries.length + 1, 50)]);
  await Promise.all(run.logs.map(({ log }) => log.sync()));
  const { count } = run.disk;
  let sound = 0;
  let refused = 0;
  for (const { description, image } of withCorruption(run.disk.imageAfter(count, LOST), 409)) {
    const disk = new JournalDisk(image);
    if (unlessCorrupt(() => openDataDirectory(disk, opening)) === null) {
      refused += 1;
      continue;
    }
    for (const [at, group] of GROUPS.entries()) {
      const found = unlessCorrupt(() => openAt(disk, at));
      if (found === null) refused += 1;
      else {
        const { entries } = stateOf(found);
        const { state } = run.logs[at];
        assert(entries.length >= state.entries.length, `${description}: ${group} lost entries`);
        sound += 1;
      }
    }
  }
  assert(sound > 0 && refused > 0, `${sound} sound, ${refused} refused`);
});

Deno.test("each start has its own journal, so leftovers from the previous start are not replayed", async () => {
  const { disk } = await record(12, 7);
  const second = disk.afterPowerLoss();
  const logs = openLogs(start(second));
  for (const log of logs) log.append(null, [command(log.lastIndex(), 99)]);
  await Promise.all(logs.map((log) => log.sync()));
  const expected = logs.map((log) => log.read(log.lastIndex(), 0)[0]);
  const third = second.afterPowerLoss();
  openDataDirectory(third, opening);
  openLogs(third).forEach((log, at) => {
    const [last] = log.read(log.lastIndex(), 0);
    assert(last.index === expected[at].index && last.term === 99, `${GROUPS[at]} went back`);
  });
});
