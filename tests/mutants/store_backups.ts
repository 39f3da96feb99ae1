/** These mutants affect the backups, restores and recoveries of the key-value store. */

import type { Mutant } from "./mutant.ts";

const STEPS = "lib/apps/kv/restore_steps.ts";
const killers = ["tests/cli/backup/store_slow_test.ts"];

/** Only the simulator is asked to kill these mutants, which shows that it detects repeated tokens. */
const simulated = { killers: ["tests/verify/sim/lock_losses_slow_test.ts"] };

export const storeBackupMutants: readonly Mutant[] = [
  {
    name: "restore-without-skip",
    file: STEPS,
    find: 'if (step.op === "skip") return skipPast(store, step.revision, timeMs);',
    put: 'if (step.op === "skip") return null;',
    breaks: "After a restore without keys, tokens can be lower than those of the lost cluster.",
    ...simulated,
    filter: "slow_clocks",
  },
  {
    name: "store-recovery-without-skip",
    file: "lib/broker/replicas/hosting.ts",
    find: "[keyValueStore!.recoveryEntry(clock.wallMs())]",
    put: "[]",
    breaks: "The tokens of the lost history are granted again after an unclean recovery.",
    killers: ["tests/server/store_recovery_test.ts"],
  },
  {
    name: "restored-lock-keeps-its-token",
    file: STEPS,
    find: "else store.set(name, value, expiresAtMs);",
    put: "else store.loadEntries([[key, value, revision, expiresAtMs]]);",
    breaks: "A holder that had lost its lock after the backup passes the fence again.",
    killers,
  },
  {
    name: "restored-keys-open-before-users",
    file: STEPS,
    find: 'step.awaitsUsers ? "awaiting_users" : "done"',
    put: '"done"',
    breaks: "Anyone can read the restored keys until the users are restored.",
    killers,
  },
];
