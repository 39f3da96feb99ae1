/**
 * Deletes positions that nothing else would: offsets of consumer groups that do not exist any more,
 * and those of HTTP consumers that are not registered. Each leader asks about what it holds. For a
 * group the answer names the generation below which its claims are former ones, so that a group of the
 * same name that was made and has claimed since is spared. Also has homes take over what partitions
 * still keep themselves.
 */

import { toTrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { Client } from "../client/client.ts";
import { deletedGroupsMethod, unknownConsumersMethod } from "../protocol/mod.ts";
import type { PositionCommand } from "../partition/commands.ts";
import type { Homes } from "./homes.ts";
import type { KeptTables, Positions } from "./positions.ts";
import type { ServedPartition } from "./served_partition.ts";

/** Groups or consumers that one request asks about. */
const AT_ONCE = 1_000;
/** Deletions in one partition in a round; the next round goes on. */
const DELETIONS_AT_ONCE = 500;
const REQUEST_MS = 5_000;

interface FormerGroups {
  /** Generation below which claims are of a former group, by name. */
  readonly below: ReadonlyMap<string, number>;
  /** Claims that no member has made, as `GROUP GENERATION`. */
  readonly invented: ReadonlySet<string>;
}

export class OffsetCleaning {
  private busy = false;

  constructor(
    private readonly queue: Pick<Client, "managers" | "groups">,
    private readonly positions: Positions,
    private readonly homes: Pick<Homes, "kept" | "forgetDeleted">,
    private readonly logger: Logger,
  ) {}

  /** One round; call it every few seconds. Never rejects; without managers it does nothing. */
  async clean(led: readonly ServedPartition[]): Promise<void> {
    if (this.busy) return;
    this.busy = true;
    const { positions, homes, logger } = this;
    const keeping = led.filter(({ machine }) => machine.positionsLeft !== null);
    const acts = [
      () => led.length === 0 ? Promise.resolve() : positions.prepare(),
      () => this.deleteFormer(keeping),
      () => Promise.all(keeping.map((partition) => positions.handOver(partition))),
      () => homes.forgetDeleted(),
    ];
    for (const act of acts) {
      await act().catch((thrown) => {
        logger.debug("could not put positions in order", { reason: toTrilogError(thrown).message });
      });
    }
    this.busy = false;
  }

  private async deleteFormer(keeping: readonly ServedPartition[]): Promise<void> {
    const kept = () => [...this.kept(keeping)];
    const groups = await this.formerGroups(kept());
    const consumers = await this.unknownConsumers(kept());
    await Promise.all(kept().map((tables) => deleteFrom(tables, groups, consumers)));
  }

  /** In these partitions, and in the homes that are led here. */
  private *kept(keeping: readonly ServedPartition[]): Iterable<KeptTables> {
    const { positions, homes } = this;
    for (const partition of keeping) {
      const { positionsLeft } = partition.machine;
      if (positionsLeft === null) continue;
      yield {
        groups: positionsLeft.groups.generations(),
        consumers: positionsLeft.consumers.ids(),
        change: (commands) =>
          Promise.all(commands.map((command) => positions.change(partition, command))),
      };
    }
    yield* homes.kept();
  }

  /** The oldest and the newest claim of each group are enough: the next round asks again. */
  private async formerGroups(kept: readonly KeptTables[]): Promise<FormerGroups> {
    const claims = new Map<string, { lowest: number; highest: number }>();
    for (const { groups } of kept) {
      for (const [group, generation] of groups) {
        const { lowest = generation, highest = generation } = claims.get(group) ?? {};
        claims.set(group, {
          lowest: Math.min(lowest, generation),
          highest: Math.max(highest, generation),
        });
      }
    }
    const asked = [...claims].flatMap(([group, { lowest, highest }]) =>
      [...new Set([lowest, highest])].map((generation) => ({ group, generation }))
    );
    const below = new Map<string, number>();
    const invented = new Set<string>();
    for (const groups of parts(asked)) {
      const answer = await this.queue.groups.request(deletedGroupsMethod, { groups }, REQUEST_MS);
      for (const one of answer.groups) below.set(one.group, one.below);
      for (const { group, generation } of answer.invented) invented.add(`${group} ${generation}`);
    }
    return { below, invented };
  }

  private async unknownConsumers(kept: readonly KeptTables[]): Promise<ReadonlySet<number>> {
    const stored = new Set(kept.flatMap(({ consumers }) => [...consumers]));
    const unknown = new Set<number>();
    for (const consumers of parts([...stored])) {
      const { managers } = this.queue;
      const answer = await managers.request(unknownConsumersMethod, { consumers }, REQUEST_MS);
      for (const id of answer.consumers) unknown.add(id);
    }
    return unknown;
  }
}

function* parts<T>(items: readonly T[]): Iterable<readonly T[]> {
  for (let at = 0; at < items.length; at += AT_ONCE) yield items.slice(at, at + AT_ONCE);
}

async function deleteFrom(
  kept: KeptTables,
  { below, invented }: FormerGroups,
  unknown: ReadonlySet<number>,
): Promise<void> {
  const commands: PositionCommand[] = [];
  for (const [group, generation] of kept.groups) {
    const isInvented = invented.has(`${group} ${generation}`);
    if (!isInvented && generation >= (below.get(group) ?? 0)) continue;
    commands.push({ kind: "delete_group", group, below: generation + 1 });
  }
  for (const consumer of kept.consumers) {
    if (unknown.has(consumer)) commands.push({ kind: "delete_consumer", consumer });
  }
  if (commands.length > 0) await kept.change(commands.slice(0, DELETIONS_AT_ONCE));
}
