/**
 * This module deletes stale committed offsets, which belong to consumer groups that no longer exist
 * or to HTTP consumers that are no longer registered. Each leader checks the offsets that it
 * stores.
 *
 * Before a group commits offsets in a partition, it records its current generation there. That
 * record is called a claim. For each group name, the cleaner requests a threshold generation.
 * Claims below the threshold belong to a deleted group. A new group with the same name has higher
 * generations, so its offsets are kept.
 *
 * The cleaner runs in periodic rounds. Each round also migrates offsets to the coordinator
 * partitions. At feature level 1, the message partitions stored those offsets themselves.
 */

import { toTrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logging/logger.ts";
import type { Client } from "../../client/client.ts";
import { deletedGroupsMethod } from "../../protocol/mod.ts";
import { unknownConsumersMethod } from "../../protocol/registrations/manager_methods.ts";
import type { OffsetCommand } from "../../partition/commands.ts";

/** The maximum number of groups or consumers in one request. */
const MAX_PER_REQUEST = 1_000;
/**
 * The maximum number of deletions per partition in one round. The next round continues with the
 * rest.
 */
const MAX_DELETIONS_PER_ROUND = 500;
const REQUEST_MS = 5_000;

/**
 * The committed offsets in one partition, which either a coordinator partition or the partition
 * itself stores.
 */
export interface StoredOffsetTables {
  /** The name of each group, with the generation of its last claim. */
  readonly groups: Iterable<readonly [group: string, generation: number]>;
  readonly consumers: Iterable<number>;
  change(commands: readonly OffsetCommand[]): Promise<unknown>;
}

/** The offsets in the coordinator partitions that this broker leads. */
export interface CoordinatorOffsets {
  storedOffsets(): Iterable<StoredOffsetTables>;
  forgetDeleted(): Promise<void>;
}

/** The offsets that the message partitions led by this broker have stored at feature level 1. */
export interface UnmigratedOffsets {
  /** Creates the coordinator partitions unless they exist. */
  prepare(): Promise<void>;
  storedOffsets(): Iterable<StoredOffsetTables>;
  /** Moves the offsets to the coordinator partitions. */
  migrate(): Promise<unknown>;
}

interface StaleClaims {
  /** For each group name, the generation below which claims belong to a deleted group. */
  readonly below: ReadonlyMap<string, number>;
  /** The claims whose generation was never assigned to a member, in the form `GROUP GENERATION`. */
  readonly invented: ReadonlySet<string>;
}

export class OffsetCleaner {
  private busy = false;

  constructor(
    private readonly client: Pick<Client, "managers" | "groups">,
    private readonly coordinatorOffsets: CoordinatorOffsets,
    private readonly logger: Logger,
  ) {}

  /**
   * Runs one round. Call it every few seconds. It never rejects, and deletes nothing while the
   * managers are unreachable.
   */
  async clean(unmigrated: UnmigratedOffsets): Promise<void> {
    if (this.busy) return;
    this.busy = true;
    const { coordinatorOffsets, logger } = this;
    const steps = [
      () => unmigrated.prepare(),
      () => this.deleteStale(unmigrated),
      () => unmigrated.migrate(),
      () => coordinatorOffsets.forgetDeleted(),
    ];
    for (const step of steps) {
      await step().catch((thrown) => {
        logger.debug("cannot clean up committed offsets", {
          reason: toTrilogError(thrown).message,
        });
      });
    }
    this.busy = false;
  }

  private async deleteStale(unmigrated: UnmigratedOffsets): Promise<void> {
    const storedOffsets =
      () => [...unmigrated.storedOffsets(), ...this.coordinatorOffsets.storedOffsets()];
    const groups = await this.findStaleClaims(storedOffsets());
    const consumers = await this.unknownConsumers(storedOffsets());
    await Promise.all(storedOffsets().map((tables) => deleteFrom(tables, groups, consumers)));
  }

  /**
   * Finds the claims of deleted groups. Checking only the oldest and the newest claim of each group
   * is enough, because the next round checks the remaining ones.
   */
  private async findStaleClaims(
    storedOffsets: readonly StoredOffsetTables[],
  ): Promise<StaleClaims> {
    const claims = new Map<string, { lowest: number; highest: number }>();
    for (const { groups } of storedOffsets) {
      for (const [group, generation] of groups) {
        const { lowest = generation, highest = generation } = claims.get(group) ?? {};
        claims.set(group, {
          lowest: Math.min(lowest, generation),
          highest: Math.max(highest, generation),
        });
      }
    }
    const queries = [...claims].flatMap(([group, { lowest, highest }]) =>
      [...new Set([lowest, highest])].map((generation) => ({ group, generation }))
    );
    const below = new Map<string, number>();
    const invented = new Set<string>();
    for (const groups of chunks(queries)) {
      const response = await this.client.groups.request(
        deletedGroupsMethod,
        { groups },
        REQUEST_MS,
      );
      for (const threshold of response.groups) below.set(threshold.group, threshold.below);
      for (const { group, generation } of response.neverIssued) {
        invented.add(`${group} ${generation}`);
      }
    }
    return { below, invented };
  }

  private async unknownConsumers(
    storedOffsets: readonly StoredOffsetTables[],
  ): Promise<ReadonlySet<number>> {
    const stored = new Set(storedOffsets.flatMap(({ consumers }) => [...consumers]));
    const unregisteredIds = new Set<number>();
    for (const consumers of chunks([...stored])) {
      const { managers } = this.client;
      const response = await managers.request(unknownConsumersMethod, { consumers }, REQUEST_MS);
      for (const id of response.consumers) unregisteredIds.add(id);
    }
    return unregisteredIds;
  }
}

function* chunks<T>(items: readonly T[]): Iterable<readonly T[]> {
  for (let at = 0; at < items.length; at += MAX_PER_REQUEST) {
    yield items.slice(at, at + MAX_PER_REQUEST);
  }
}

async function deleteFrom(
  storedOffsets: StoredOffsetTables,
  { below, invented }: StaleClaims,
  unregisteredIds: ReadonlySet<number>,
): Promise<void> {
  const commands: OffsetCommand[] = [];
  for (const [group, generation] of storedOffsets.groups) {
    const isInvalid = invented.has(`${group} ${generation}`);
    if (!isInvalid && generation >= (below.get(group) ?? 0)) continue;
    commands.push({ kind: "delete_group", group, below: generation + 1 });
  }
  for (const consumer of storedOffsets.consumers) {
    if (unregisteredIds.has(consumer)) commands.push({ kind: "delete_consumer", consumer });
  }
  if (commands.length > 0) await storedOffsets.change(commands.slice(0, MAX_DELETIONS_PER_ROUND));
}
