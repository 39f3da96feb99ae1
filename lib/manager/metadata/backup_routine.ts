/**
 * MACHINE. This module defines the commands that keep track of routine backups. The manager that
 * proposes one supplies its date, because the log time does not advance after a wrong clock has
 * been corrected, which would hide an overdue backup.
 */

import * as t from "../../base/encoding/codec.ts";
import { BACKUP_ROUTINE_LEVEL } from "../../base/stored_levels.ts";
import { change } from "./command.ts";
import { refusal } from "../../base/refusals/refusal.ts";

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
      throw refusal("no_backup_routine");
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
      throw refusal("no_routine_backup");
    }
    state.backupRoutine = { ...routine, storedAtMs: routine.begunAtMs };
  },
});

export const backupRoutineCommands = [setBackupRoutine, beginBackup, confirmBackup];
