/** This module checks the history files of a group, for `trilog inspect` and `trilog verify`. */

import type { Index, LogId } from "../../raft/types.ts";
import { historyName } from "../directory/layout.ts";
import { HistoryFiles } from "../snapshots/history_files.ts";
import { readReferences } from "../../../base/encoding/history_references.ts";
import { openSnapshotFile } from "../snapshots/snapshot_format.ts";
import type { LogDirectory } from "../store.ts";
import { collectFault, type Fault } from "./corrupt_file.ts";

/**
 * Reads the files to which the `intact` snapshots refer, apart from those before the base. A fault is
 * harmless if the file can be rebuilt from one of them.
 */
export function historyFaults(
  logDir: LogDirectory,
  intact: readonly LogId[],
  baseIndex: Index,
): Fault[] {
  const history = new HistoryFiles(logDir, "read");
  const snapshots = intact.filter(({ index }) => index >= baseIndex);
  const faults: Fault[] = [];
  const checked = new Set<string>();
  for (const last of snapshots) {
    // The check of the snapshots reports their own faults.
    const files = collectFault([], logDir.directory, () => {
      const reader = openSnapshotFile(logDir, last);
      try {
        return readReferences(reader).files;
      } finally {
        reader.close();
      }
    });
    for (const file of files ?? []) {
      const name = historyName(file.index, file.checksum);
      if (checked.has(name)) continue;
      checked.add(name);
      const isHarmless = snapshots.some(({ index }) => index === file.index);
      collectFault(faults, logDir.directory, () => history.read(file, 0, file.size), isHarmless);
    }
  }
  return faults;
}
