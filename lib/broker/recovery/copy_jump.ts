/**
 * A broker whose directory is marked as copied serves nothing until its replicas have followed the
 * managers' jump (`manager/metadata/copy_jump.ts`). Each step can be recognised from the replica
 * itself, so the next start completes an interrupted jump. `lib/server/copies/DESIGN.md` has the reasons.
 */

import { TrilogError } from "../../base/errors.ts";
import { logFailure } from "../../base/logging/failure_log.ts";
import type { Logger } from "../../base/logging/logger.ts";
import { sleep } from "../../base/time/clock.ts";
import { clearCopiedMark } from "../../consensus/storage/directory/copied_mark.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";
import { unlessCorrupt } from "../../consensus/storage/recovery/corrupt_file.ts";
import type { AssignedReplica } from "../../protocol/mod.ts";
import { movedToRange, rangeOf } from "../../protocol/topics/epoch_offsets.ts";
import { partitionLabel } from "../../protocol/topics/partition_label.ts";
import { type HostedReplica, proposeBoundsCommand, ServedPartition } from "../served_partition.ts";
import type { BrokerContext } from "./rebuilding.ts";
import { continueInNewEpoch, SKIPPED_TERMS } from "./unclean_recovery.ts";

const POLL_MS = 5;
const RETRY_MS = 1_000;
/** The replicas that jump at the same time, and so share the syncs of the journal. */
const CONCURRENT_REPLICAS = 16;

interface BrokerJumpOptions extends BrokerContext {
  readonly disk: Disk;
  readonly logger: Logger;
  /** Starts the work that the broker has postponed. */
  readonly onDone: () => void;
}

export class BrokerJump {
  private readonly completion = Promise.withResolvers<void>();
  private readonly jumped = new Set<string>();
  private isStopped = false;
  private hasBegun = false;

  constructor(private readonly options: BrokerJumpOptions) {}

  get done(): Promise<void> {
    return this.completion.promise;
  }

  /** Call it whenever assignments have arrived. The first call begins the jump. */
  begin(): void {
    if (!this.hasBegun) void this.run();
    this.hasBegun = true;
  }

  stop(): void {
    this.isStopped = true;
  }

  private async run(): Promise<void> {
    const { clock, logger, disk, onDone } = this.options;
    while (!this.isStopped) {
      try {
        this.dropUnassigned();
        await this.jumpAll();
        if (this.isStopped) return;
        clearCopiedMark(disk);
        logger.info("the copied replicas are consistent now", { replicas: this.jumped.size });
        onDone();
        return this.completion.resolve();
      } catch (thrown) {
        logFailure(logger, "cannot make the copied replicas consistent yet", {}, "warn")(thrown);
        await sleep(clock, RETRY_MS);
      }
    }
  }

  /** Older managers would give the Raft group id of such a replica to a new partition. */
  private dropUnassigned(): void {
    const { hosting, assignments } = this.options;
    const deleted = new Set(assignments.current.tombstones.map(({ raftGroupId }) => raftGroupId));
    for (const hosted of [...hosting.all()]) {
      const { raftGroupId } = hosted.manifest;
      if (assignments.replica(raftGroupId) !== undefined) continue;
      if (deleted.has(raftGroupId)) hosting.delete(hosted);
      else hosting.abandon(hosted);
    }
  }

  private async jumpAll(): Promise<void> {
    const { assignments, clock } = this.options;
    const waiting = assignments.replicas()
      .filter(({ raftGroupId, recovery }) => recovery !== null && !this.jumped.has(raftGroupId));
    const work = async () => {
      for (let next = waiting.pop(); next && !this.isStopped; next = waiting.pop()) {
        await this.jump(next);
        this.jumped.add(next.raftGroupId);
        await sleep(clock, 0);
      }
    };
    // A retry must not begin while a log is still being copied.
    const outcomes = await Promise.allSettled(Array.from({ length: CONCURRENT_REPLICAS }, work));
    for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
  }

  private async jump(assigned: AssignedReplica): Promise<void> {
    const { hosting } = this.options;
    if (hosting.get(assigned.raftGroupId) === undefined) hosting.recordLost(assigned);
    const current = () => hosting.get(assigned.raftGroupId)!;
    if (current().partition === null && !this.openInPlace(current(), assigned)) {
      // The offsets advance below, where the end of the log is known.
      const withoutAdvance = { ...assigned, recovery: null };
      await continueInNewEpoch(this.options, current(), withoutAdvance, "disposable");
    }
    await this.advance(current(), rangeOf(assigned.recovery!.endOffset));
  }

  /** Returns false if the log must be copied, because its epoch, members or files are unusable. */
  private openInPlace(hosted: HostedReplica, { epoch, leaderTerm }: AssignedReplica): boolean {
    const { self, hosting } = this.options;
    if (hosted.manifest.state !== "open" || hosted.manifest.epoch !== epoch) return false;
    const store = unlessCorrupt(() => hosting.openLogOf(hosted));
    if (store === null) return false;
    try {
      const { hardState, memberships, baseMembership } = store.recovered;
      const { nodes, voters } = memberships.at(-1)?.membership ?? baseMembership;
      if (Object.keys(nodes).join() !== self || voters.join() !== self) return false;
      const term = Math.max(hardState.term, leaderTerm) + SKIPPED_TERMS;
      store.append({ ...hardState, term, vote: null }, []);
      store.syncNow();
    } finally {
      store.close();
    }
    hosting.open(hosted);
    return hosted.partition !== null;
  }

  private async advance(hosted: HostedReplica, range: number): Promise<void> {
    const { partition } = hosted;
    if (partition?.replica.isLeader === false) partition.replica.step({ kind: "campaign" });
    if (partition !== null && !(partition instanceof ServedPartition)) return;
    while (partition?.isCurrentLeader !== true && !this.isStopped) {
      if (partition === null || hosted.partition !== partition) throw closedError(hosted);
      await sleep(this.options.clock, POLL_MS);
    }
    if (partition === null || this.isStopped) return;
    const { endOffset } = partition.machine;
    if (rangeOf(endOffset) >= range) return;
    const offset = movedToRange(endOffset, range);
    await proposeBoundsCommand(partition, { kind: "advance", offset });
  }
}

function closedError({ manifest }: HostedReplica): TrilogError {
  const message = `Cannot advance ${partitionLabel(manifest)}: its replica has been closed`;
  return new TrilogError("unavailable", message);
}
