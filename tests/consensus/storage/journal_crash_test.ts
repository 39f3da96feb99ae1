/**
 * Several logs share one journal of a few pages, so that it is overwritten again and again. The run
 * is stopped after each change of the disk; what every log had acknowledged must be there after a
 * replay, also after a crash during the replay.
 */

import { assert } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { openDataDirectory, replayAhead } from "../../../lib/consensus/storage/identity.ts";
import type { Disk } from "../../../lib/consensus/storage/disk.ts";
import { JournaledDisk } from "../../../lib/consensus/storage/journaled_disk.ts";
import { unlessCorrupt } from "../../../lib/consensus/storage/corrupt_file.ts";
import type { LogStore } from "../../../lib/consensus/storage/store.ts";
import { command, commands, opening, openLog } from "./fixtures.ts";
import { type Fate, type Image, JournalDisk } from "./journal_disk.ts";
import { comparable, mayBe, Recorder, stateOf } from "./recorder.ts";

const GROUPS = ["p/1/0", "p/2/0", "p/3/0"];
const JOURNAL_BYTES = 2 * 5 * 4096;
const SEGMENT_BYTES = 2_000;

interface Run {
  readonly disk: JournalDisk;
  readonly logs: readonly Recorder[];
}

function start(disk: JournalDisk): JournaledDisk {
  const journaled = new JournaledDisk(disk, JOURNAL_BYTES);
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

/** Random turns: some logs get entries or a vote, and are synced together. */
async function record(turns: number, seed: number): Promise<Run> {
  const disk = new JournalDisk();
  const random = new Prng(seed);
  const logs = openLogs(start(disk)).map((log) => new Recorder(log, () => disk.count));
  for (let turn = 1; turn <= turns; turn += 1) {
    const dirty = logs.filter(() => random.chance(0.6));
    for (const log of dirty) {
      const last = log.log.lastIndex();
      // Now and then the end of a log is replaced.
      const from = last > 2 && random.chance(0.2) ? last : last + 1;
      const hardState = random.chance(0.5) ? { term: turn, vote: "r1", commit: 0 } : null;
      log.append(hardState, commands(from, from + random.below(2), turn, random.between(20, 400)));
    }
    await Promise.all(dirty.map((log) => log.log.sync()));
    for (const log of dirty) log.acknowledge();
  }
  return { disk, logs };
}

/** Starts on what a crash left. Every log must be in a state that it may be in. */
function check(run: Run, count: number, image: Image, what: string): JournalDisk {
  return checkLogs(run, count, new JournalDisk(image), what);
}

function checkLogs(run: Run, count: number, disk: JournalDisk, what: string): JournalDisk {
  openDataDirectory(disk, opening);
  openLogs(disk).forEach((log, at) => {
    const found = stateOf(log);
    assert(mayBe(run.logs[at], count, found), `${what}: ${GROUPS[at]} is ${comparable(found)}`);
  });
  return disk;
}

const LOST: Fate = { kind: "lost" };

Deno.test("a crash anywhere while logs share a journal", async () => {
  const random = new Prng(2);
  const run = await record(20, 2);
  for (let count = 0; count <= run.disk.count; count += 1) {
    const others: Fate = count % 5 > 0 ? { kind: "shuffled", random } : { kind: "kept" };
    for (const fate of count % 4 > 0 ? [LOST] : [LOST, others]) {
      check(run, count, run.disk.imageAfter(count, fate), `${fate.kind} after ${count}`);
    }
  }
});

Deno.test("a crash during the replay of a journal", async () => {
  const random = new Prng(3);
  const run = await record(16, 5);
  for (let count = 20; count <= run.disk.count; count += 53) {
    const replaying = check(run, count, run.disk.imageAfter(count, LOST), `lost after ${count}`);
    for (let again = 0; again <= replaying.count; again += 1) {
      const fate = again % 2 === 0 ? LOST : { kind: "shuffled", random } as const;
      const what = `lost after ${count}, then ${fate.kind} after ${again}`;
      check(run, count, replaying.imageAfter(again, fate), what);
    }
  }
});

Deno.test("a crash while a journal is replayed ahead", async () => {
  const run = await record(16, 7);
  for (let count = 20; count <= run.disk.count; count += 97) {
    const what = `lost after ${count}`;
    const replaying = new JournalDisk(run.disk.imageAfter(count, LOST));
    await replayAhead(replaying, opening);
    for (let again = 0; again <= replaying.count; again += 1) {
      check(run, count, replaying.imageAfter(again, LOST), `${what}, then after ${again}`);
    }
    checkLogs(run, count, replaying, what);
  }
});

/** Files of the journal with one byte changed, every so often. */
function* withRot(image: Image, step: number): Generator<{ what: string; image: Image }> {
  for (const path of ["journal/1", "journal/2"]) {
    for (let at = 0; at < image.get(path)!.length; at += step) {
      const bytes = image.get(path)!.slice();
      bytes[at] ^= 0x10;
      yield { what: `${path} at ${at}`, image: new Map([...image, [path, bytes]]) };
    }
  }
}

Deno.test("rot in the journal is found where a segment needs the bytes, and harmless elsewhere", async () => {
  const run = await record(18, 6);
  // The newest batch has no other that proves it: here it holds what was not acknowledged.
  for (const { log, state } of run.logs) log.append(null, [command(state.entries.length + 1, 50)]);
  await Promise.all(run.logs.map(({ log }) => log.sync()));
  const { count } = run.disk;
  let sound = 0;
  let refused = 0;
  for (const { what, image } of withRot(run.disk.imageAfter(count, LOST), 409)) {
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
        assert(entries.length >= state.entries.length, `${what}: ${group} lost entries`);
        sound += 1;
      }
    }
  }
  assert(sound > 0 && refused > 0, `${sound} sound, ${refused} refused`);
});

Deno.test("the next start has a journal of its own: what the last one left is not replayed", async () => {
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
