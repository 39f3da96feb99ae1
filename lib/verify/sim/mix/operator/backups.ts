/** This module declares the operator's backups, and the restore of one after the cluster is lost. */

import { toTrilogError } from "../../../../base/errors.ts";
import { BACKUP_ROUTINE_LEVEL, RESUMABLE_RESTORES_LEVEL } from "../../../../base/levels.ts";
import type { Prng } from "../../../../base/prng.ts";
import { formatDuration } from "../../../../base/units.ts";
import { backUp } from "../../../../cli/backup/backup.ts";
import { BACKUP_LIMITS } from "../../../../cli/backup/backup_source.ts";
import { checkRestorable, RESTORE_LIMITS } from "../../../../cli/backup/restore_plan.ts";
import { ResumableRestore } from "../../../../cli/backup/restore_resumable.ts";
import * as protocol from "../../../../queue/protocol/mod.ts";
import { DamageBudget } from "../../deployment/damage_budget.ts";
import type { Call, Loss } from "../history.ts";
import { type DrawingSetting, firstLevelOf } from "../plan.ts";
import type { Session } from "../session.ts";
import { sharedAction } from "../workload.ts";
import type { MixWorld } from "../world.ts";
import { BackupInMemory } from "./backup_in_memory.ts";
import { isOperatorBusy, RETRY_DELAY_MS } from "./commands.ts";

const NO_PROGRESS = { add() {} };
/** The codes with which the check of a finished file fails. */
const BAD_FILE_CODES: readonly string[] = ["corrupt", "invalid_argument", "malformed"];
/** With slow clocks, the new cluster starts at a time before the start of the lost one. */
const SLOW_CLOCK_MS = 120_000;
/** No run lasts long enough for a backup to become overdue. */
const ROUTINE_EVERY_MS = 365 * 86_400_000;
const REQUEST_MS = 30_000;
const PROMISED_DELAY_MS = 2_000;
/** A server that does not run cannot end a lease. */
const STOPPING_FAULTS = ["pause", "starve", "sleep"];

function drawSizes(random: Prng) {
  return { bytes: random.pick([300, 3_000, 1_000_000]), items: random.pick([1, 4, 1_000]) };
}

type Sizes = ReturnType<typeof drawSizes>;

interface BackupVariant {
  readonly killAfterMs: number | null;
  /** Whether that time counts from the start of the cut, and is scaled to its short duration. */
  readonly diesInCut?: boolean;
  readonly isRoutine?: boolean;
}

function drawBackup(random: Prng): BackupVariant & { readonly sizes: Sizes } {
  const sizes = drawSizes(random);
  const killAfterMs = random.chance(0.15) ? random.below(200) : null;
  const diesInCut = killAfterMs !== null && killAfterMs % 2 === 1;
  return { sizes, killAfterMs, diesInCut, isRoutine: sizes.items === 4 };
}

/** Runs a command in a process of its own, which is killed after `killAfterMs` unless that is null. */
async function runCommand<Value>(
  world: MixWorld,
  session: Session,
  kind: string,
  killAfterMs: number | null,
  perform: () => Promise<Value>,
): Promise<Call<Value> | null> {
  const { process } = session;
  if (killAfterMs !== null) {
    world.scheduler.after(killAfterMs, `kill ${kind}`, () => process.kill());
  }
  const killed = new Promise<null>((resolve) => process.onKill(() => resolve(null)));
  const call = await Promise.race([session.call({ kind, subject: "" }, perform), killed]);
  process.kill();
  return call;
}

/** Checks every delay from now on, because the leases of a backup can outlast its process. */
function judgeDelays(world: MixWorld): void {
  world.deployment.afterBackupDelay = ({ name }, delayMs) => {
    const stops = world.history.periodsBetween(STOPPING_FAULTS, world.nowMs - delayMs, Infinity);
    world.judge.require(
      delayMs <= PROMISED_DELAY_MS || stops.length > 0,
      "A backup delays no commit or signal for more than 2 s",
      () => `${name} has delayed a request for ${formatDuration(Math.round(delayMs))}`,
    );
  };
}

/** Kills a backup when it has asked a coordinator for a lease, and `afterMs` have passed. */
function killDuringCut(world: MixWorld, { process }: Session, afterMs: number): void {
  world.requests.arm(({ name, socket }) => {
    if (name !== protocol.delayCommitsMethod.name || socket.process !== process) {
      return !process.alive;
    }
    world.scheduler.after(afterMs, "kill backup", () => process.kill());
    return true;
  });
}

/** Runs a backup between the commands that set up the routine and confirm the backup as stored. */
async function asRoutine(world: MixWorld, { client }: Session, backUp: () => Promise<unknown>) {
  const { managers } = client;
  const routine = { requestId: client.newRequestId(), everyMs: ROUTINE_EVERY_MS };
  await managers.request(protocol.setBackupRoutineMethod, routine, REQUEST_MS);
  await backUp();
  const confirmation = { requestId: client.newRequestId() };
  await managers.request(protocol.confirmBackupMethod, confirmation, REQUEST_MS);
  const status = await managers.request(protocol.backupRoutineMethod, {}, REQUEST_MS);
  world.judge.require(
    status.routine?.everyMs === ROUTINE_EVERY_MS && status.routine.storedAtMs !== null,
    "The cluster knows of its last stored backup",
    () => JSON.stringify(status),
  );
}

async function takeBackup(
  world: MixWorld,
  { bytes: fetchBytes, items: pageItems }: Sizes,
  withData: boolean,
  { killAfterMs, diesInCut, isRoutine = false }: BackupVariant = { killAfterMs: null },
): Promise<Call<BackupInMemory> | null> {
  const session = world.newSession(world.users.administrator, "backup");
  judgeDelays(world);
  if (diesInCut) killDuringCut(world, session, killAfterMs! / 20);
  const limits = { ...BACKUP_LIMITS, fetchBytes, pageItems };
  const file = new BackupInMemory();
  const call = await runCommand(
    world,
    session,
    "backup",
    diesInCut ? null : killAfterMs,
    async () => {
      const options = { withData, limits, progress: NO_PROGRESS, warn() {} };
      if (isRoutine && world.level >= BACKUP_ROUTINE_LEVEL) {
        await asRoutine(
          world,
          session,
          () => backUp(session.client, file, { ...options, isRoutine }),
        );
      } else await backUp(session.client, file, options);
      return file;
    },
  );
  world.judge.require(
    !BAD_FILE_CODES.includes(call?.error?.code ?? ""),
    "A backup writes a file that can be restored",
    () => call!.error!.message,
  );
  return call;
}

const backup = sharedAction({
  role: "operator",
  summary: "the cluster is backed up under load",
  atMost: 3,
  draw: drawBackup,
  describe: ({ killAfterMs, diesInCut }) => {
    if (killAfterMs === null) return "the operator takes a backup";
    const when = diesInCut ? "during its cut" : `after ${killAfterMs} ms`;
    return `the operator takes a backup, whose process is killed ${when}`;
  },
  run: async ({ sizes, ...variant }, world) =>
    await takeBackup(world, sizes, true, variant) ?? "killed",
});

/** The variants of a restore, each with its description. */
const VARIANTS = {
  under_load: "a backup under load",
  after_stop: "a backup of the stopped application",
  without_data: "a backup without data",
  without_keys: "a backup, but not its keys,",
  programs_first: "a backup, after programs have taken locks,",
  slow_clocks: "a backup, but not its keys, with clocks that are behind,",
} as const;

function drawRestore(random: Prng, { users, programs, workloads }: DrawingSetting) {
  const variants: (keyof typeof VARIANTS)[] = ["under_load", "under_load", "after_stop"];
  if (random.chance(0.3)) variants.push("without_data", "without_keys");
  // Other programs would create topics and groups, and would be misled by a majority of the clocks.
  if (programs.includes("holder") && users.length === 0) variants.push("programs_first");
  if (programs.includes("holder") && workloads.length === 1) variants.push("slow_clocks");
  const drawInterruption = () => ({
    victim: random.pick(["command", "command", "server"] as const),
    afterMs: random.below(random.pick([30, 300, 1_000])),
  });
  return {
    variant: random.pick(variants),
    sizes: drawSizes(random),
    lostAfterMs: random.below(random.pick([1, 300, 3_000])),
    forMs: random.between(10, 1_500),
    interruptions: Array.from({ length: random.pick([0, 0, 1, 3]) }, drawInterruption),
  };
}

type Restore = ReturnType<typeof drawRestore>;

/** Waits until the cluster may be given up. Resolves with false if the faults have healed first. */
async function awaitIdleOperator(world: MixWorld): Promise<boolean> {
  while (isOperatorBusy(world)) await world.sleep(RETRY_DELAY_MS);
  return !world.isHealed;
}

async function loseAndRestore(fields: Restore, world: MixWorld): Promise<boolean> {
  const { variant, sizes, lostAfterMs, forMs } = fields;
  const { deployment, history, injector, clocks } = world;
  if (variant === "after_stop" && !await awaitIdleOperator(world)) return false;
  let resume = variant === "after_stop" ? world.stopApplication() : null;
  let saved: Call<BackupInMemory> | null = null;
  while (saved?.outcome !== "done") {
    if (resume === null && world.isHealed) return false;
    if (saved !== null) await world.sleep(RETRY_DELAY_MS);
    saved = await takeBackup(world, sizes, variant !== "without_data");
  }
  if (resume === null) {
    await world.sleepUnlessHealed(lostAfterMs);
    if (!await awaitIdleOperator(world)) return false;
    resume = world.stopApplication();
  } else {
    // An earlier command may have connected during the backup, and would know only the lost cluster.
    world.restartSessions();
  }
  const cause = { startMs: world.nowMs, effectUntilMs: Infinity, outcome: "done" as const };
  const fromMs = variant === "without_data" ? 0 : saved.startMs;
  const loss: Loss = { excuse: "restore", topic: null, partition: null, fromMs, cause };
  history.losses.push(loss);
  const omitKeys = () =>
    history.losses.push({
      ...loss,
      topic: protocol.COORDINATOR_TOPIC,
      partition: protocol.STORE_PARTITION,
      fromMs: 0,
    });
  deployment.replaceCluster(forMs);
  injector.budget = new DamageBudget(deployment);
  if (variant === "slow_clocks") {
    history.periods.push({ kind: "clock", subject: "", fromMs: world.nowMs, toMs: Infinity });
    for (const machine of deployment.machines) clocks.setError(machine, -SLOW_CLOCK_MS);
  }
  await world.throughout("restore", "", () => restoreFile(world, saved.value!, fields, omitKeys));
  cause.effectUntilMs = world.nowMs;
  resume();
  return true;
}

/** Runs `trilog cluster restore` until it succeeds, as the manual advises for each failure. */
async function restoreFile(
  world: MixWorld,
  file: BackupInMemory,
  { variant, sizes: { bytes, items }, lostAfterMs, interruptions }: Restore,
  omitKeys: () => void,
): Promise<void> {
  const { deployment, plan: { cluster: { token } } } = world;
  await world.awaitBrokers();
  if (variant === "programs_first") {
    world.startEarly("holder");
    await world.sleep(500 + lostAfterMs);
  }
  const sizes = { ...RESTORE_LIMITS, requestBytes: bytes, pageSpans: items, pageUsers: 2 };
  const checked = checkRestorable(file, sizes);
  let hasKeys = variant !== "without_keys" && variant !== "slow_clocks";
  for (let attempt = 0;; attempt += 1, await world.sleep(RETRY_DELAY_MS)) {
    if (!hasKeys) omitKeys();
    const store = checked.store && { ...checked.store, ...!hasKeys && { keys: 0 } };
    const { victim, afterMs = 0 } = interruptions.at(attempt) ?? {};
    if (victim === "server") {
      const machine = world.injector.machineOf({ node: 0, leaderOf: afterMs });
      void world.sleep(afterMs).then(() =>
        world.isHealed || deployment.crash(machine, "power", 200)
      );
    }
    const session = world.newSession("", "restore", token === undefined ? {} : { token });
    const restore = new ResumableRestore(session.client, { ...checked, store }, NO_PROGRESS, sizes);
    let isRestored = false;
    const killAfterMs = victim === "command" ? afterMs : null;
    const call = await runCommand(world, session, "restore", killAfterMs, async () => {
      await restore.run();
      isRestored = true;
      await restore.endRestore();
    });
    if (isRestored) return await world.awaitUsers();
    const { code, message, retryable, outcomeUnknown } = toTrilogError(call?.error);
    if (code === "key_exists" && variant === "programs_first" && hasKeys) hasKeys = false;
    else if (call !== null && !retryable && !outcomeUnknown && code !== "storage_full") {
      return world.judge.fail("A backup that succeeded can be restored", message);
    }
  }
}

const restore = sharedAction({
  role: "fault",
  summary: "the whole cluster is lost, and a new one is restored from a backup",
  damages: true,
  atMost: 1,
  outlivesSessions: true,
  appliesTo: ({ cluster }) => firstLevelOf(cluster) >= RESUMABLE_RESTORES_LEVEL,
  draw: drawRestore,
  describe: ({ variant, lostAfterMs, interruptions: { length } }) =>
    `the operator takes a backup, the cluster is lost ${formatDuration(lostAfterMs)} later, and ` +
    `the operator restores ${VARIANTS[variant]} into a new one` +
    (length > 0 ? ", with interruptions" : ""),
  run: loseAndRestore,
});

export const BACKUP_COMMANDS = { backup, restore };
