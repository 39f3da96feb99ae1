/**
 * Reads a cluster of feature level 3 at one consistent cut: transactions are whole and agree with
 * committed offsets. `DESIGN.md` has the steps and what happens if one of them fails.
 */

import type { Timer } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { stateOf } from "../../base/failures.ts";
import { every } from "../../base/periodic.ts";
import { emptyBatch, makePlain, readBatchHeader } from "../../queue/batch/batch_header.ts";
import { endOffsetOf } from "../../queue/batch/batch_reader.ts";
import type { PartitionRequest } from "../../queue/client/access.ts";
import {
  backupFetchMethod,
  type ClusterMetadata,
  cutPartitionMethod,
  delayCommitsMethod,
  HOMES,
  HOMES_TOPIC,
  type Method,
  openHomesMethod,
  type PartitionCut,
  type Place,
  renewPinMethod,
  resumeCommitsMethod,
  savePositionsMethod,
  type TopicMetadata,
} from "../../queue/protocol/mod.ts";
import { clipBatch } from "./backup_batches.ts";
import { readWorkGroups } from "./backup_jobs.ts";
import {
  type BackupContext,
  type BackupSource,
  type Position,
  unlessDeleted,
} from "./backup_source.ts";
import { mapConcurrently } from "./concurrency.ts";
import { nameOf } from "./log_position.ts";

const REQUEST_MS = 30_000;
/** Leases and pins expire by themselves, so their release is not worth a long wait. */
const RELEASE_MS = 2_000;
const CONCURRENT_REQUESTS = 256;
const RENEWALS_PER_PIN = 5;
const COORDINATORS = Array.from({ length: HOMES }, (_, number) => number);

interface Cut {
  readonly metadata: ClusterMetadata;
  readonly positions: readonly Position[];
  /** By Raft group id; the partitions of topics that were deleted meanwhile are missing. */
  readonly partitions: ReadonlyMap<string, PartitionCut>;
}

export class ConsistentBackup {
  private readonly backupId: string;
  /** By Raft group id. */
  private readonly pinned = new Map<string, Place>();
  private readonly renewals: Timer;

  /** `readMetadata` returns the present metadata of the topics that belong in the backup. */
  constructor(
    private readonly context: BackupContext,
    private readonly readMetadata: () => Promise<ClusterMetadata>,
  ) {
    const { client, limits: { pinMs } } = context;
    this.backupId = client.newRequestId();
    this.renewals = every(client.clock, pinMs / RENEWALS_PER_PIN, () => void this.renewAll(pinMs));
  }

  async read(): Promise<BackupSource> {
    const { client } = this.context;
    await client.managers.request(openHomesMethod, { topics: [] }, REQUEST_MS);
    // This first pass sets the pins, and finds unavailable partitions before commits are delayed.
    await this.cutPartitions(await this.readMetadata(), () => REQUEST_MS);
    await this.readPositions(() => REQUEST_MS, 1);
    // A job that was finished before the cut has its message, and its results, inside the cut.
    const works = await readWorkGroups(this.context);
    const { metadata, positions, partitions } = await this.takeCut();
    return {
      metadata,
      positions,
      works: works.map(({ lanes, ...work }) => ({
        ...work,
        lanes: lanes.filter(({ partitionId }) => partitions.has(partitionId)),
      })),
      copyTopic: (topic) => this.copyTopic(topic, partitions),
    };
  }

  /** Releases the remaining pins. */
  async close(): Promise<void> {
    this.renewals.cancel();
    await this.renewAll(0);
  }

  private async takeCut(): Promise<Cut> {
    let reason = "";
    for (const leaseMs of this.context.limits.leasesMs) {
      try {
        const cut = await this.cutUnderLease(leaseMs);
        if (cut !== null) return cut;
        reason = "a transaction coordinator changed its leader, or the cut took too long";
      } catch (thrown) {
        const error = toTrilogError(thrown);
        if (!error.retryable) throw thrown;
        reason = stateOf(error);
      }
    }
    const advice = "Run the backup again when `trilog cluster status` reports a healthy cluster";
    throw new TrilogError("unavailable", `Cannot take a consistent backup: ${reason}. ${advice}`);
  }

  /** Null if a coordinator could have committed a transaction meanwhile. */
  private async cutUnderLease(leaseMs: number): Promise<Cut | null> {
    const { client: { clock } } = this.context;
    const { backupId } = this;
    const endMs = clock.monotonicMs() + leaseMs;
    const leftMs = () => Math.max(1, endMs - clock.monotonicMs());
    const release = () =>
      Promise.all(
        COORDINATORS.map((number) =>
          this.askCoordinator(number, resumeCommitsMethod, { backupId }, RELEASE_MS)
            .then(({ lease }) => lease, () => null)
        ),
      );
    const leases = COORDINATORS.map((number) =>
      this.askCoordinator(number, delayCommitsMethod, { backupId, leaseMs }, leaseMs)
    );
    try {
      const taken = await Promise.all(leases);
      const cut = await this.readCut(leftMs);
      const held = await release();
      return taken.every(({ lease }, number) => lease === held[number]) ? cut : null;
    } catch (thrown) {
      await Promise.allSettled(leases);
      await release();
      throw thrown;
    }
  }

  private async readCut(leftMs: () => number): Promise<Cut> {
    // Offsets come before the ends, so that no group is ahead of the messages in the backup.
    const committed = await this.readPositions(leftMs);
    const all = await this.readMetadata();
    const partitions = await this.cutPartitions(all, leftMs);
    const topics = all.topics.filter((topic) =>
      topic.partitions.every(({ groupId }) => partitions.has(groupId))
    );
    const places = new Map(topics.flatMap(placesOf).map((place) => [place.groupId, place]));
    const positions = committed.flatMap(({ groupId, ...position }) => {
      const place = places.get(groupId);
      return place === undefined ? [] : [{ ...position, ...place }];
    });
    return { metadata: { ...all, topics }, positions, partitions };
  }

  /** With `most`, it reads only so many offsets, to see that every coordinator responds. */
  private async readPositions(leftMs: () => number, most?: number) {
    const limit = most ?? this.context.limits.pageItems;
    const lists = await Promise.all(COORDINATORS.map(async (number) => {
      const pages = [];
      for (let after: string | null = ""; after !== null;) {
        const request: { after: string; limit: number } = { after, limit };
        const page = await this.askCoordinator(number, savePositionsMethod, request, leftMs());
        pages.push(page.positions);
        after = most === undefined ? page.last : null;
      }
      return pages.flat();
    }));
    return lists.flat();
  }

  private async cutPartitions({ topics }: ClusterMetadata, leftMs: () => number) {
    const request = { backupId: this.backupId, pinMs: this.context.limits.pinMs };
    const cuts = new Map<string, PartitionCut>();
    await mapConcurrently(topics.flatMap(placesOf), CONCURRENT_REQUESTS, async (place) => {
      const cut = await unlessDeleted(this.ask(place, cutPartitionMethod, request, leftMs()));
      if (cut !== null) cuts.set(place.groupId, cut);
      if (cut?.isPinned) this.pinned.set(place.groupId, place);
    });
    return cuts;
  }

  /** A topic that is deleted meanwhile stays in the backup as far as it was copied. */
  private async copyTopic(topic: TopicMetadata, cuts: Cut["partitions"]): Promise<void> {
    for (const place of placesOf(topic)) {
      if (await unlessDeleted(this.copyPartition(place, cuts.get(place.groupId)!)) === null) {
        return this.context.warn(`topic ${topic.name} was deleted before it was copied completely`);
      }
      if (this.pinned.delete(place.groupId)) await this.renew(place, 0);
    }
  }

  private async copyPartition(place: Place, cut: PartitionCut): Promise<void> {
    const { writer, progress, warn, limits: { fetchBytes: maxBytes } } = this.context;
    const { topic, partition } = place;
    const { endOffset } = cut;
    let { startOffset } = cut;
    for (let offset = startOffset; offset < endOffset;) {
      const request = { backupId: this.backupId, offset, maxBytes };
      const fetched = await this.ask(place, backupFetchMethod, request, REQUEST_MS);
      if (fetched.startOffset > offset) {
        startOffset = offset = Math.min(fetched.startOffset, endOffset);
      }
      // The remaining offsets were lost in an unclean recovery.
      if (fetched.batches.length === 0) break;
      for (const batch of fetched.batches) {
        const bytes = clipBatch(asOfCut(batch, cut), offset, endOffset);
        offset = Math.max(offset, endOffsetOf(batch));
        if (bytes === null) continue;
        writer.add({ kind: "batch", topic, partition, bytes });
        progress.add(readBatchHeader(bytes).count, bytes.length);
      }
    }
    if (startOffset > cut.startOffset) {
      warn(`${nameOf(place)} begins at ${startOffset}: older messages expired during the backup`);
    }
    writer.add({ kind: "partition", topic, partition, startOffset, endOffset });
  }

  private async renewAll(pinMs: number): Promise<void> {
    const places = [...this.pinned.values()];
    await mapConcurrently(places, CONCURRENT_REQUESTS, (place) => this.renew(place, pinMs));
  }

  /** A failure is ignored here: if the pin expires, the next fetch fails. */
  private async renew(place: Place, pinMs: number): Promise<void> {
    const deadlineMs = pinMs === 0 ? RELEASE_MS : REQUEST_MS;
    await this.ask(place, renewPinMethod, { backupId: this.backupId, pinMs }, deadlineMs)
      .catch(() => {});
  }

  private ask<Request extends PartitionRequest, Answer>(
    { topic, partition, groupId }: Place,
    method: Method<Request, Answer>,
    request: Omit<Request, keyof PartitionRequest>,
    deadlineMs: number,
  ): Promise<Answer> {
    const bounds = { deadlineMs, pin: { groupId } };
    return this.context.client.partitionRequest(topic, partition, method, request, bounds);
  }

  private askCoordinator<Request extends PartitionRequest, Answer>(
    number: number,
    method: Method<Request, Answer>,
    request: Omit<Request, keyof PartitionRequest>,
    deadlineMs: number,
  ): Promise<Answer> {
    const { client } = this.context;
    return client.partitionRequest(HOMES_TOPIC, number, method, request, { deadlineMs });
  }
}

function placesOf({ name, partitions }: TopicMetadata): Place[] {
  return partitions.map(({ partition, groupId }) => ({ topic: name, partition, groupId }));
}

/** An empty batch if its transaction was open at the cut; else the batch without a transaction. */
function asOfCut(batch: Uint8Array, { open }: PartitionCut): Uint8Array {
  const { isTransactional, producerId, baseOffset, offsets } = readBatchHeader(batch);
  const wasOpen = isTransactional &&
    open.some((one) => one.producerId === producerId && one.firstOffset <= baseOffset);
  return wasOpen ? emptyBatch(baseOffset, baseOffset + offsets, 0) : makePlain(batch);
}
