/** These mutants let a backup, a restore or a start on a copy lose or misplace large values. */

import type { Mutant } from "./mutant.ts";

const RESTORES = "lib/coordinator/workflows/values/value_restores.ts";
const killers = ["tests/cli/backup/large_values_slow_test.ts"];

export const valueBackupMutants: readonly Mutant[] = [
  {
    name: "value-pins-are-not-renewed",
    file: "lib/cli/backup/backup_cut.ts",
    find: "this.values.renew(pinMs),",
    put: "pinMs === 0 && this.values.renew(0),",
    breaks: "A long backup loses the values of the jobs that have ended meanwhile.",
    killers,
    filter: "ends during the backup",
  },
  {
    name: "backup-reads-values-without-a-pin",
    file: "lib/broker/handlers/values.ts",
    find: "if (partition.machine.backups.hasPin(request.backupId)) return fetched;",
    put: "return fetched;",
    breaks: "A backup succeeds without the values that were deleted after its pin had expired.",
    killers,
    filter: "pin has expired",
  },
  {
    name: "backup-keeps-a-cut-with-unpinned-values",
    file: "lib/cli/backup/backup_cut.ts",
    find: "if (!this.values.protects(saved)) return null;",
    put: "",
    breaks: "A backup fails if the cluster's first large value is stored while it runs.",
    killers,
    filter: "repeats its cut",
  },
  {
    name: "outline-keeps-large-values",
    file: "lib/cli/backup/backup_file.ts",
    find: 'return kind !== "batch" && kind !== "value";',
    put: 'return kind !== "batch";',
    breaks: "A direct backup holds all values in memory.",
    killers,
    filter: "a direct backup",
  },
  {
    name: "values-do-not-wait-for-the-reader",
    file: "lib/cli/backup/backup_values.ts",
    find: "await drain?.();",
    put: "",
    breaks: "A direct backup collects all values before it writes one.",
    killers,
    filter: "a direct backup",
  },
  {
    name: "restore-sends-stored-values-again",
    file: RESTORES,
    find: "record === undefined || !awaitsChunks(stepNamed(record, value.name), value)",
    put: "record === undefined",
    breaks: "A resumed restore writes every value a second time.",
    killers,
    filter: "a resumed restore",
  },
  {
    name: "restore-fills-values-of-open-topics",
    file: RESTORES,
    find: "if (!isClosed()) {",
    put: "if (false) {",
    breaks: "A request can replace a lost value after the restore has finished.",
    killers,
    filter: "a lost value",
  },
  {
    name: "restore-accepts-too-many-values",
    file: "lib/coordinator/workflows/saved_steps.ts",
    find: "bytesOfStepValues(restored) <= MAX_JOB_VALUES_BYTES",
    put: "true",
    breaks: "A restored job exceeds the limit of 64 MiB.",
    killers,
    filter: "exceed a limit",
  },
  {
    name: "check-misses-absent-values",
    file: "lib/cli/backup/restore_values.ts",
    find: "this.missing.size > 0",
    put: "false",
    breaks: "A file without one of its values passes the check.",
    killers,
    filter: "exceed a limit",
  },
  {
    name: "jump-skips-value-partitions",
    file: "lib/manager/metadata/copy_jump.ts",
    find: "isValuePartition({ topic: topic.name, partition })",
    put: "false",
    breaks: "After a start on a copy, new chunks get the offsets to which old records refer.",
    killers: ["tests/server/copies/large_values_slow_test.ts"],
    filter: "older than their job",
  },
];
