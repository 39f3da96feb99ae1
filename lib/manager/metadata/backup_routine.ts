/**
 * MACHINE. This module defines the commands that keep track of routine backups. The manager that
 * proposes one supplies its date, because the log time does not advance after a wrong clock has
 * been corrected, which would hide an overdue backup.
 */

import * as t from "../../base/encoding/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { BACKUP_ROUTINE_LEVEL } from "../../base/stored_levels.ts";
import { change } from "./command.ts";

export const setBackupRoutine = change({
  name: "backups.set_routine",
  since: BACKUP_ROUTINE_LEVEL,
  fields: t.record({ everyMs: t.nullable(t.whole), dateMs: t.whole }),
  audit: ({ everyMs }) =>
    everyMs === null ? "expect no backups" : `expect a backup every ${everyMs} ms`,
  apply(state, { everyMs, dateMs }) {
    const earlier = state.backupRoutine ?? { setUpAtMs: dateMs, begunAtMs: null, storedAtMs: null };
    state.backupRoutine = everyMs === null ? null : { ...earlier, everyMs };
  },
});

export const beginBackup = change({
  name: "backups.begin",
  since: BACKUP_ROUTINE_LEVEL,
  fields: t.record({ dateMs: t.whole }),
  apply(state, { dateMs }) {
    // An empty cluster that has replaced a lost one must not supply the latest backup.
    if (state.backupRoutine === null) {
      const reason = "this cluster expects no backups. If it replaces a lost cluster, restore " +
        "that first. Otherwise run `trilog cluster backups --every 15m`";
      throw new TrilogError("invalid_argument", `Cannot take a routine backup: ${reason}`);
    }
    state.backupRoutine = { ...state.backupRoutine, begunAtMs: dateMs };
  },
});

export const confirmBackup = change({
  name: "backups.confirm",
  since: BACKUP_ROUTINE_LEVEL,
  fields: t.record({}),
  apply(state) {
    const routine = state.backupRoutine;
    if (routine === null || routine.begunAtMs === null) {
      const reason = "`trilog cluster backup --routine` has taken none of this cluster";
      throw new TrilogError("invalid_argument", `Cannot record a stored backup: ${reason}`);
    }
    state.backupRoutine = { ...routine, storedAtMs: routine.begunAtMs };
  },
});

export const backupRoutineCommands = [setBackupRoutine, beginBackup, confirmBackup];
