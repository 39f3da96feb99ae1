/**
 * These tests crash a scripted run before each of its writes, syncs, renames and removals, and
 * reopen the log from every possible disk content. Everything that was acknowledged must be
 * present, and the log must be in a state that it had at some point.
 */

import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { change, command, commands, directory, membershipOf, openLog } from "./fixtures.ts";
import { type CrashMode, type Image, JournalDisk } from "./journal_disk.ts";
import { comparable, isValidAfterCrash, Recorder, stateOf } from "./recorder.ts";

const SEGMENT_BYTES = 900;

interface Run extends Recorder {
  readonly disk: JournalDisk;
}

function record(script: (run: Recorder) => void): Run {
  const disk = new JournalDisk();
  const recorder = new Recorder(openLog(disk, { segmentBytes: SEGMENT_BYTES }), () => disk.count);
  script(recorder);
  return Object.assign(recorder, { disk });
}

function appendScript(run: Recorder): void {
  run.append({ term: 1, vote: "r1", commit: 0 }, commands(1, 3, 1));
  run.append(null, commands(4, 5, 1));
  run.sync();
  run.append({ term: 2, vote: "r2", commit: 3 }, []);
  run.sync();
  run.append({ term: 2, vote: "r2", commit: 4 }, [...commands(5, 8, 2)]);
  run.append(null, [change(9, 2, membershipOf("r1", "r2"))]);
  run.log.mark();
  run.sync();
  run.append({ term: 3, vote: null, commit: 5 }, commands(7, 8, 3));
  for (let index = 9; index < 24; index += 1) {
    run.append(null, [command(index, 3)]);
    if (index % 3 === 0) run.sync();
  }
  run.append({ term: 4, vote: "r3", commit: 20 }, commands(21, 22, 4));
  run.append({ term: 4, vote: "r3", commit: 24 }, commands(23, 24, 4));
  run.log.mark();
}

function snapshotScript(run: Recorder): void {
  for (let index = 1; index < 24; index += 2) {
    run.append({ term: 1, vote: "r1", commit: index - 1 }, commands(index, index + 1, 1));
    if (index % 4 === 1) run.sync();
  }
  run.trim(run.snapshot(18, 1));
  run.append(null, commands(25, 26, 2));
  run.adopt(run.snapshot(21, 1), { term: 3, vote: null, commit: 21 });
  run.log.removeSnapshot(18);
  run.append(null, commands(27, 40, 3));
  run.adopt(run.snapshot(90, 5), { term: 6, vote: "r2", commit: 90 });
  run.append(null, commands(91, 93, 6));
  run.log.removeSnapshot(21);
  run.append({ term: 7, vote: "r1", commit: 91 }, commands(92, 92, 7));
  run.sync();
  run.append(null, commands(93, 94, 7));
}

function stepsScript(run: Recorder): void {
  for (let index = 1; index < 24; index += 1) {
    run.append({ term: 1, vote: "r1", commit: index - 1 }, [command(index, 1)]);
  }
  run.sync();
  for (const [index, next] of [[9, 24], [18, 26]]) {
    const base = run.snapshot(index, 1);
    run.noteBase(base);
    run.append({ term: 2, vote: "r2", commit: index }, commands(next, next + 1, 2));
    run.sync();
    run.dropBefore(base);
    run.append(null, commands(next + 1, next + 1, 2));
  }
}

/**
 * Opens the disk after a crash and checks that its state lies between the last acknowledged one and
 * the latest one.
 */
function check(run: Run, count: number, image: Image, description: string): JournalDisk {
  const disk = new JournalDisk(image);
  const log = openLog(disk, { segmentBytes: SEGMENT_BYTES });
  const found = stateOf(log);
  assert(isValidAfterCrash(run, count, found), `${description}: found ${comparable(found)}`);
  return disk;
}

/**
 * Checks that the log is usable after a crash, and that newly synced data survives the next crash.
 */
function checkUsable(image: Image, description: string): void {
  const disk = new JournalDisk(image);
  const log = openLog(disk, { segmentBytes: SEGMENT_BYTES });
  const next = command(log.lastIndex() + 1, 99);
  log.append({ term: 99, vote: "r9", commit: 0 }, [next]);
  log.syncNow();
  const expected = stateOf(log).entries;
  const again = openLog(disk.afterPowerLoss());
  assertEquals(stateOf(again).entries, expected, description);
  assertEquals(again.recovered.hardState.vote, "r9", description);
}

const scripts: Readonly<Record<string, (run: Recorder) => void>> = {
  "appends, votes and replaced suffixes": appendScript,
  "trims and adopted snapshots": snapshotScript,
  "trims in steps, with appends in between": stepsScript,
};

Deno.test("unfinished files are removed by the next opening, and only those", () => {
  const disk = new JournalDisk();
  const log = openLog(disk);
  const meta = { last: { index: 9, term: 1 }, timeMs: 1, membership: membershipOf("r1") };
  log.beginSnapshot(meta).write(new Uint8Array(100_000));
  const unfinished = () => disk.list(directory).filter((name) => name.endsWith(".tmp")).length;
  assertEquals(unfinished(), 1);
  assertEquals(openLog(disk).snapshots(), []);
  assertEquals(unfinished(), 0);
});

const kept: CrashMode = { kind: "kept" };
const lost: CrashMode = { kind: "lost" };

for (const [name, script] of Object.entries(scripts)) {
  Deno.test(`a crash anywhere in ${name}: unsynced changes kept or lost`, () => {
    const run = record(script);
    for (let count = 0; count <= run.disk.count; count += 1) {
      for (const mode of [kept, lost]) {
        const image = run.disk.imageAfter(count, mode);
        check(run, count, image, `${mode.kind} after ${count}`);
        checkUsable(image, `${mode.kind} after ${count}`);
      }
    }
  });

  Deno.test(`a crash anywhere in ${name}: the last write torn`, () => {
    const run = record(script);
    for (let count = 1; count <= run.disk.count; count += 1) {
      const length = run.disk.bytesOfWrite(count);
      const step = Math.ceil(length / 30);
      for (let bytes = 0; bytes < length; bytes += step) {
        const image = run.disk.imageAfter(count, { kind: "torn", bytes });
        check(run, count, image, `torn at ${bytes} of ${count}`);
      }
    }
  });

  Deno.test(`a crash anywhere in ${name}: sectors and names reach the disk in any order`, () => {
    const run = record(script);
    const random = new Prng(20_261);
    for (let count = 0; count <= run.disk.count; count += 1) {
      for (let attempt = 0; attempt < 5; attempt += 1) {
        const image = run.disk.imageAfter(count, { kind: "shuffled", random });
        check(run, count, image, `shuffled ${attempt} after ${count}`);
      }
    }
  });

  Deno.test(`a crash during the recovery from a crash in ${name}`, () => {
    const run = record(script);
    const random = new Prng(4);
    for (let count = 0; count <= run.disk.count; count += 5) {
      const image = run.disk.imageAfter(count, { kind: "shuffled", random });
      const recovering = check(run, count, image, `first crash after ${count}`);
      for (let again = 0; again <= recovering.count; again += 1) {
        for (const mode of [kept, lost, { kind: "shuffled", random } as const]) {
          const description = `crash after ${count}, then ${mode.kind} after ${again}`;
          check(run, count, recovering.imageAfter(again, mode), description);
        }
      }
    }
  });
}
