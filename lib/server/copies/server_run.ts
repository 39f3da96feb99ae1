/**
 * A run of `trilog server` begins by finding out whether its directory is a copy of a running server's.
 * If so, it marks the directories of the manager and of all brokers, which then jump. See DESIGN.md.
 */

import { every } from "../../base/async/periodic.ts";
import { TrilogError } from "../../base/errors.ts";
import { levelOf } from "../../base/levels.ts";
import type { Logger } from "../../base/logging/logger.ts";
import { labelledMetric } from "../../base/metric_catalog.ts";
import type { MetricFamily } from "../../base/metrics.ts";
import { shellWord } from "../../base/text/shell_words.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";
import { isMarkedAsCopied, markAsCopied } from "../../consensus/storage/directory/copied_mark.ts";
import { readIdentity } from "../../consensus/storage/directory/identity.ts";
import { LOCK_FILE, RUN_FILE } from "../../consensus/storage/directory/layout.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";
import { isCorrupt, unlessCorrupt } from "../../consensus/storage/recovery/corrupt_file.ts";
import { removeFilesAheadOfSegments } from "../../consensus/storage/recovery/torn_copy.ts";
import { COPY_CONSEQUENCES, COPY_RISKS } from "../../protocol/cluster/copy_consequences.ts";
import {
  type CopyRecord,
  type FileIdentity,
  readRun,
  renewRun,
  type RunRecord,
  writeRun,
} from "./run_file.ts";
import { type StartKind, startKindOf } from "./start_kind.ts";
import { mayLackRunFile } from "../migrations/run_file.ts";
import { readStoredCluster } from "./stored_cluster.ts";

/** What the file system knows beyond the content of the files. */
export interface CopySigns {
  /** Returns the identity of a file in the manager's directory. */
  fileIdentityOf(name: string): FileIdentity;
  /**
   * Returns whether a broker has a journal, which a clean stop removes, and some identity file was
   * born after its last change.
   */
  hasCopiedJournal(): boolean;
}

export interface ServerRunOptions {
  /** The server's data directory, for the commands in messages. */
  readonly directory: string;
  readonly manager: Disk;
  /** The disks of the brokers of all cores. */
  readonly brokers: readonly Disk[];
  readonly signs: CopySigns;
  /** Whether `--join` names another server. */
  readonly joinsOthers: boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface RunningServer {
  /** Returns a number that grows whenever this process stores something. */
  readonly countSyncs: () => number;
  /** Is called if the manager's directory has been removed, or its disk has failed. */
  readonly onFatal: (error: unknown) => void;
}

/** `rsync` compares the times of files in whole seconds. */
const RENEWAL_MS = 1_000;
/** An idle process renews the file only this often, which covers the writes of its other cores. */
const IDLE_RENEWAL_MS = 10_000;

export class ServerRun {
  private kind: StartKind = "unknown";
  private lastCopy: CopyRecord | null = null;
  private isCopy = false;
  private renewalTimer: Timer | null = null;

  /**
   * Call it before any directory of the server is opened. It changes files only in a copy. Throws
   * `data_directory_locked` or `disk_full`.
   */
  constructor(private readonly options: ServerRunOptions) {
    const lock = options.manager.lock(LOCK_FILE);
    try {
      // The manager itself reports or repairs a corrupt identity.
      const identity = unlessCorrupt(() => readIdentity(options.manager));
      if (identity !== null) this.examine(levelOf(identity));
    } finally {
      lock.release();
    }
  }

  private examine(storedLevel: number): void {
    const { manager, signs, joinsOthers, clock, logger } = this.options;
    const last = readRun(manager);
    this.lastCopy = last?.lastCopy ?? null;
    if (last !== null) this.kind = startKindOf(last, signs.fileIdentityOf(RUN_FILE));
    // A power failure may take the content of a file that has just been renewed.
    else if (manager.exists(RUN_FILE)) this.kind = "crash";
    if (isMarkedAsCopied(manager)) return this.prepareJump();
    const hasOldSign = mayLackRunFile(storedLevel) && signs.hasCopiedJournal();
    if (!(this.kind === "copy" || this.kind === "possible_copy" || hasOldSign)) return;
    const cluster = readStoredCluster(manager);
    if (cluster === null || cluster.others.length > 0) return;
    // The log of a server that is still joining lists no members.
    if (joinsOthers && cluster.membership.voters.length === 0) return;
    // The servers in `--join` have either left the cluster, or joined it after the copy was made.
    const isCertain = this.kind === "copy" && !joinsOthers;
    if (isCertain) return this.prepareJump();
    this.isCopy = true;
    this.lastCopy = { atMs: Math.floor(clock.wallMs()), state: "suspected" };
    // A start that fails later, as on a port in use, has already removed the journal.
    this.write("stopped");
    logger.warn(
      `the data directory looks like a copy of a running server's. If it is one, ${COPY_RISKS}. ` +
        "In that case stop the server, run this command, and start it again",
      { command: this.recoverCommand },
    );
  }

  /** The manager's mark comes first, because the brokers' marks are written again while it exists. */
  private prepareJump(): void {
    const { directory, manager, brokers, clock, logger } = this.options;
    for (const disk of [manager, ...brokers]) {
      markAsCopied(disk);
      removeFilesAheadOfSegments(disk);
    }
    this.isCopy = true;
    this.lastCopy = { atMs: Math.floor(clock.wallMs()), state: "recovered" };
    logger.warn(
      "the data directory is a copy, which the server makes consistent before it serves. " +
        COPY_CONSEQUENCES,
      { directory },
    );
  }

  private get recoverCommand(): string {
    return `trilog recover ${shellWord(this.options.directory)} --accept-loss`;
  }

  /** Adds the remedy to an error of the start, if a torn copy explains it. */
  withRemedy(thrown: unknown): unknown {
    const mayBeTorn = this.isCopy || this.lastCopy?.state === "suspected";
    if (!mayBeTorn || !isCorrupt(thrown)) return thrown;
    const remedy = "The data directory is a copy whose files do not fit together. Run " +
      `\`${this.recoverCommand}\`, and start the server again`;
    return new TrilogError("corrupt", `${thrown.message}. ${remedy}`, { cause: thrown });
  }

  /**
   * Records that the server runs. Call it once the server has started, and before it answers.
   */
  begin(hasOtherManagers: boolean, server: RunningServer): void {
    this.write("running");
    this.renewAfterWrites(server);
    if (this.isCopy || hasOtherManagers || (this.kind !== "crash" && this.kind !== "move")) return;
    const event = this.kind === "move"
      ? "the data directory has moved"
      : "the last stop was unclean";
    this.options.logger.info(
      `${event}. If this is a return to a snapshot or an older copy, stop the server and run this ` +
        "command, so that no address of a job is used twice",
      { command: this.recoverCommand },
    );
  }

  /** Records a clean stop. Call it when the brokers have stopped, while the manager has its lock. */
  end(): void {
    this.renewalTimer?.cancel();
    this.write("stopped");
  }

  metricFamilies(): MetricFamily[] {
    if (this.lastCopy === null) return [];
    const { atMs, state } = this.lastCopy;
    const seconds = Math.max(0, this.options.clock.wallMs() - atMs) / 1_000;
    return [labelledMetric("trilog_since_copy_start_seconds", [[[state], seconds]])];
  }

  /** A copy's record then differs from the file over which a tool writes it, or which it would skip. */
  private renewAfterWrites({ countSyncs, onFatal }: RunningServer): void {
    const { manager, signs, clock } = this.options;
    let last = { atMs: clock.monotonicMs(), syncs: -1 };
    this.renewalTimer = every(clock, RENEWAL_MS, () => {
      const now = { atMs: clock.monotonicMs(), syncs: countSyncs() };
      if (now.syncs === last.syncs && now.atMs - last.atMs < IDLE_RENEWAL_MS) return;
      last = now;
      try {
        renewRun(manager, { state: "running", lastCopy: this.lastCopy }, signs.fileIdentityOf);
      } catch (thrown) {
        this.renewalTimer?.cancel();
        onFatal(thrown);
      }
    });
  }

  private write(state: RunRecord["state"]): void {
    const { manager, signs } = this.options;
    writeRun(manager, { state, lastCopy: this.lastCopy }, signs.fileIdentityOf);
  }
}
