/**
 * This module implements `trilog cluster restore`, which checks a backup, restores it, or abandons
 * an unfinished restore.
 */

import { TrilogError } from "../../base/errors.ts";
import { levelTooLowError, RESUMABLE_RESTORES_LEVEL } from "../../base/levels.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { Client } from "../../queue/client/client.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import type { QueueFlags } from "../../terminal/common_flags.ts";
import { exitStatus } from "../../terminal/program.ts";
import { Progress } from "../../terminal/progress.ts";
import { printError, printResult, type ResultOutput } from "../../terminal/terminal.ts";
import { counted } from "../../base/units.ts";
import { countsOf, countsText, warningLine } from "./backup.ts";
import type { BackupFile } from "./backup_file.ts";
import { readStream, STREAM_ARGUMENT } from "./backup_stream.ts";
import { clusterLevel } from "../shared/managers_client.ts";
import { reportOutages, withClient } from "../shared/queue_client.ts";
import { restoreDirectly } from "./restore_direct.ts";
import { type CheckedBackup, checkRestorable } from "./restore_plan.ts";
import { abandonKeys, abandonRestore, ResumableRestore } from "./restore_resumable.ts";
import { restoreIdOfFile } from "./restore_summary.ts";

type RestoreFlags = QueueFlags & {
  readonly check: boolean;
  readonly abandon: boolean;
  readonly withoutKeys: boolean;
};

export async function restoreFrom(
  { flags, args: { file }, terminal, json }: Invocation<RestoreFlags, RequiredArgs<"file">>,
): Promise<number> {
  const output = { terminal, json };
  if (flags.check && flags.abandon) {
    throw new TrilogError("usage", "Cannot restore: give either --check or --abandon");
  }
  using stream = file === STREAM_ARGUMENT ? await readStream(terminal) : null;
  if (flags.abandon) {
    await withClient(flags, (client) => abandon(client, stream ?? file, output));
    return exitStatus.done;
  }
  // The whole file is checked before the cluster is touched.
  const checked = checkRestorable(stream ?? file);
  const { store } = checked;
  const backup = flags.withoutKeys
    ? { ...checked, store: store && { ...store, keys: 0 } }
    : checked;
  for (const warning of backup.warnings) printError(terminal, warningLine(warning, json));
  if (flags.check) await reportCheck(backup, output);
  else await withClient(flags, (client) => restore(client, backup, output));
  return exitStatus.done;
}

async function restore(client: Client, backup: CheckedBackup, output: ResultOutput): Promise<void> {
  const { terminal, json } = output;
  const progress = new Progress({ terminal, clock: systemClock, verb: "restored", silent: json });
  const level = await clusterLevel(client.managers);
  const resumable = level < RESUMABLE_RESTORES_LEVEL
    ? null
    : new ResumableRestore(client, backup, progress);
  const outageReportTimer = json ? null : reportOutages(client, terminal);
  await progress.during(() => resumable?.run() ?? restoreDirectly(client, backup, level, progress))
    .finally(() => outageReportTimer?.cancel());
  for (const warning of resumable?.warnings ?? []) printError(terminal, warningLine(warning, json));
  const counts = countsOf(backup);
  await printResult(
    output,
    { file: argumentOf(backup.file), ...counts },
    `${countsText(counts)} restored`,
  );
  await resumable?.endRestore();
}

async function reportCheck(backup: CheckedBackup, output: ResultOutput): Promise<void> {
  const { file, cluster: { clusterId, takenAtMs, withData } } = backup;
  const counts = countsOf(backup);
  const users = backup.users.length;
  const backupTime = new Date(takenAtMs).toISOString();
  await printResult(
    output,
    { file: argumentOf(file), ...counts, users, withData, clusterId, takenAtMs },
    `${file} can be restored: ${countsText(counts)}, ${
      counted(users, "user")
    }; taken ${backupTime}`,
  );
}

async function abandon(client: Client, file: BackupFile, output: ResultOutput): Promise<void> {
  const restoreId = restoreIdOfFile(file);
  const level = await clusterLevel(client.managers);
  if (level < RESUMABLE_RESTORES_LEVEL) {
    throw levelTooLowError("abandon a restore", RESUMABLE_RESTORES_LEVEL, level);
  }
  const deleted = await abandonRestore(client, restoreId);
  const keysText = await abandonKeys(client, restoreId) ? " and the restored keys" : "";
  const text = deleted.length === 0 && keysText === ""
    ? `the cluster has no unfinished restore of ${file}`
    : `the restore is abandoned: ${counted(deleted.length, "topic")}${keysText} deleted`;
  await printResult(output, { file: argumentOf(file), deleted }, text);
}

function argumentOf(file: BackupFile): string {
  return typeof file === "string" ? file : STREAM_ARGUMENT;
}
