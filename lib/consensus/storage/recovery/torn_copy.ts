/**
 * In a copy of a running server, a sync mark, an index file or the journal may be from a later moment
 * than the segments that it describes. Each segment is still a valid beginning of the original. Without
 * those files its log opens as it would after a crash, and needs no salvage.
 */

import { readIdentity } from "../directory/identity.ts";
import {
  groupDirectory,
  groupNumbers,
  joinPath,
  parseIndexName,
  segmentPath,
  SYNC_MARK_FILE,
} from "../directory/layout.ts";
import { lastStart } from "../directory/start_count.ts";
import { type Disk, withFile } from "../disks/disk.ts";
import type { Row } from "../journal/journal_batch.ts";
import { readJournal } from "../journal/journal_reader.ts";
import { removeJournal } from "../journal/journal_replay.ts";
import { unlessCorrupt } from "./corrupt_file.ts";
import { listSegments } from "./segment_chain.ts";

/** Removes the files that may be ahead of the segments. The directory must not be open. */
export function removeFilesAheadOfSegments(disk: Disk): void {
  if (unlessCorrupt(() => journalFitsSegments(disk)) !== true) removeJournal(disk);
  for (const directory of groupNumbers(disk).map(groupDirectory)) {
    const names = disk.list(directory);
    const newest = listSegments(disk, directory, names).at(-1)?.number;
    // Without segments, these files are the proof that a log was lost.
    if (newest === undefined) continue;
    const ahead = names.filter((name) =>
      name === SYNC_MARK_FILE || (parseIndexName(name) ?? 0) >= newest
    );
    for (const name of ahead) disk.remove(joinPath(directory, name));
    if (ahead.length > 0) disk.syncDirectory(directory);
  }
}

/** Returns whether a replay of the journal would leave no hole in a segment. Throws `corrupt`. */
function journalFitsSegments(disk: Disk): boolean {
  const identity = readIdentity(disk);
  if (identity === null) return true;
  const ends = new Map<string, number>();
  const endOf = ({ directory: number, segment }: Row) => {
    const directory = groupDirectory(number);
    const newest = listSegments(disk, directory).at(-1);
    // A replay writes only to the newest segment of a log.
    if (newest?.number !== segment) return Infinity;
    return withFile(disk, segmentPath(directory, newest), "read", (file) => file.size());
  };
  let fits = true;
  const visit = (row: Row, hasData: boolean) => {
    const key = `${row.directory} ${row.segment}`;
    const end = ends.get(key) ?? endOf(row);
    fits &&= row.position + (hasData ? 0 : row.length) <= end;
    ends.set(key, Math.max(end, row.position + row.length));
  };
  const start = unlessCorrupt(() => lastStart(disk, identity)) ?? identity;
  readJournal(disk, start, { part: (row) => visit(row, true), lost: (row) => visit(row, false) });
  return fits;
}
