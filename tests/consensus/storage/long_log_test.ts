/** These tests check what a long log keeps in memory, and how many bytes its reads take. */

import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { indexName } from "../../../lib/consensus/storage/directory/layout.ts";
import { PositionCache } from "../../../lib/consensus/storage/position_cache.ts";
import { command, directory, openLog } from "./fixtures.ts";
import { JournalDisk } from "./journal_disk.ts";

const MIB = 2 ** 20;
const closedRuns = (log) =>
  log.index.runs.filter(({ segment }) => segment < log.segments.at(-1).number);
const pointsOf = (log) =>
  closedRuns(log).reduce((sum, run) => sum + run.pointIndexes.length - 1, 0);

/** Returns a log with uneven entries, some of which have superseded others. */
function unevenLog(disk, random) {
  const log = openLog(disk, { segmentBytes: 200_000 });
  const entries = [];
  for (let [step, term] = [0, 1]; step < 300; step += 1) {
    if (random.below(40) === 0) {
      term += 1;
      entries.length = Math.max(0, entries.length - random.below(20));
    }
    entries.push(command(entries.length + 1, term, 24 + random.below(step % 9 ? 3_000 : 60_000)));
    log.append(null, entries.slice(-1));
  }
  return { log, entries };
}

Deno.test("closed segments keep no positions, and are read with or without their index files", () => {
  for (let seed = 1; seed <= 4; seed += 1) {
    const [disk, random] = [new JournalDisk(), new Prng(seed)];
    let { log, entries } = unevenLog(disk, random);
    if (seed > 2) {
      log.close();
      log = openLog(disk, { segmentBytes: 200_000 });
    }
    assertEquals(pointsOf(log), 0);
    if (seed % 2 === 0) {
      for (const { segment } of closedRuns(log)) disk.remove(`${directory}/${indexName(segment)}`);
    }
    const summary = ({ index, term, data }) => [index, term, data.length];
    for (let read = 0; read < 200; read += 1) {
      const [from, maxBytes] = [random.below(entries.length), random.below(80_000)];
      const isStrict = read % 2 === 0;
      let bytes = 0;
      const expected = entries.slice(from).filter(({ data }, at) =>
        (bytes += data.length) <= maxBytes || (at === 0 && !isStrict)
      );
      assertEquals(log.read(from + 1, maxBytes, isStrict).map(summary), expected.map(summary));
    }
    assert(pointsOf(log) > 20);
  }
});

Deno.test("the cache forgets the positions that were used least recently", () => {
  const { log } = unevenLog(new JournalDisk(), new Prng(1));
  const cache = new PositionCache(60);
  const runs = closedRuns(log).filter(({ hasAllPoints }) => !hasAllPoints);
  for (const run of runs.flatMap((run) => [runs[0], run])) {
    cache.load(log.logDir, null, log.segments[run.segment - 1].bytes, run);
    assert(runs[0].hasAllPoints && run.hasAllPoints);
  }
  assert(runs.length > 5 && runs.filter(({ hasAllPoints }) => hasAllPoints).length <= 3);
});

Deno.test("a replay in fetches of a megabyte reads little more than is stored", () => {
  for (const size of [2_000, 16_000, 300_000, 600_000, 1_000_000]) {
    const disk = new JournalDisk();
    const log = openLog(disk, { segmentBytes: MIB });
    const count = Math.floor(4e6 / size);
    for (let index = 1; index <= count; index += 1) log.append(null, [command(index, 1, size)]);
    const before = disk.bytesRead;
    for (let next = 1; next <= count;) {
      const { length } = log.read(next, MIB);
      next += length;
      assertEquals(log.read(next, MIB - length * size, true), []);
    }
    const ratio = (disk.bytesRead - before) / log.bytes();
    assert(ratio < 1.2, `entries of ${size} bytes were read ${ratio} times`);
  }
});
