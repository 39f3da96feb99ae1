/**
 * PURE. This module declares the methods with which the managers keep track of routine backups. The
 * cluster takes no backups itself. It only knows how often to expect one, and which was stored last.
 */

import * as t from "../../base/encoding/codec.ts";
import { changed, commandMethod, readMethod } from "../method.ts";
import { MANAGERS_CHANGE } from "../../base/requests/effects.ts";

const routineStatus = t.record({
  everyMs: t.whole,
  /** The date at which the last stored backup began, or null if none has been stored. */
  storedAtMs: t.nullable(t.whole),
  /** The time since that date, or else since the routine was set up. */
  ageMs: t.whole,
});
export type RoutineStatus = t.Decoded<typeof routineStatus>;

/** Returns the routine, or null if the cluster expects no backups. The read is linearizable. */
export const backupRoutineMethod = readMethod(
  "manager.backup_routine",
  {},
  { routine: t.nullable(routineStatus) },
);

/** Sets the interval at which backups are expected. Null ends the routine. */
export const setBackupRoutineMethod = commandMethod(
  "manager.set_backup_routine",
  MANAGERS_CHANGE,
  { everyMs: t.nullable(t.whole) },
  changed,
);

/** Records that a routine backup begins now. It is refused if the cluster expects no backups. */
export const beginBackupMethod = commandMethod(
  "manager.begin_backup",
  MANAGERS_CHANGE,
  {},
  changed,
);

/** Records that the routine backup that began last has been stored. */
export const confirmBackupMethod = commandMethod(
  "manager.confirm_backup",
  MANAGERS_CHANGE,
  {},
  changed,
);
