/**
 * The leader of a home, as the keeper of positions. It imports a partition's own positions
 * before its first answer about it: until then a position is not known, which is not the same as none.
 */

import { TrilogError } from "../../base/errors.ts";
import { Gatherer } from "../../base/gatherer.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { Place, PositionChange } from "../protocol/homes.ts";
import { type HomeLeadership, replicate } from "./leadership.ts";

/** Lists as `GroupTable` and `ConsumerTable` store them. */
export interface KeptPositions {
  readonly groups: readonly Packable[];
  readonly consumers: readonly Packable[];
}

export interface PositionKeeperOptions extends HomeLeadership {
  /** What a partition has kept itself of this home's groups and consumers; it keeps no more from now on. */
  readonly kept: (place: Place) => Promise<KeptPositions>;
}

/** Positions in one entry when they are taken over; each may have a remark of some kilobytes. */
const ADOPTED_AT_ONCE = 100;
/** Bytes of changes in one entry, roughly. */
const PORTION_BYTES = 256 * 1024;
const DEPOSED = "Cannot keep positions: another broker leads the group's home by now";

export class PositionKeeper {
  private readonly takeovers = new Map<string, Promise<void>>();
  private readonly changes: Gatherer<PositionChange, Packable>;

  constructor(private readonly options: PositionKeeperOptions) {
    this.changes = new Gatherer({
      clock: options.clock,
      portion: { most: PORTION_BYTES, sizeOf: ({ command }) => command.length },
      run: async (together) => {
        const changes = together.map((change) => ({ ...change, groupId: change.place.groupId }));
        return await replicate(options, { kind: "move", changes }, DEPOSED) as readonly Packable[];
      },
    });
  }

  /**
   * Carries a change out, in one entry with all others of the same moment. Resolves with the answer in
   * the partition's own form, which may be a refusal.
   */
  async change(change: PositionChange): Promise<Packable> {
    await this.know(change.place);
    return await this.changes.add(change);
  }

  /** Resolves when the home has the partition's positions. */
  async know(place: Place): Promise<void> {
    const { topic, partition, groupId } = place;
    const known = this.options.machine.positions.get(groupId);
    if (known !== null) {
      if (known.topic === topic && known.partition === partition) return;
      const state = "it belongs to another topic";
      throw new TrilogError("topic_replaced", `Cannot use ${topic}/${partition}: ${state}`);
    }
    const present = this.takeovers.get(groupId);
    if (present !== undefined) return await present;
    const takeover = this.takeOver(place).finally(() => this.takeovers.delete(groupId));
    this.takeovers.set(groupId, takeover);
    await takeover;
  }

  /** The partitions do not exist any more. */
  async forget(groupIds: readonly string[]): Promise<void> {
    await replicate(this.options, { kind: "forget", groupIds }, DEPOSED);
  }

  private async takeOver(place: Place): Promise<void> {
    const { groups, consumers } = await this.options.kept(place);
    const last = Math.ceil(Math.max(1, groups.length, consumers.length) / ADOPTED_AT_ONCE) - 1;
    for (let part = 0; part <= last; part += 1) {
      const own = (list: readonly Packable[]) =>
        list.slice(part * ADOPTED_AT_ONCE, (part + 1) * ADOPTED_AT_ONCE);
      const kept = { groups: own(groups), consumers: own(consumers), isLast: part === last };
      await replicate(this.options, { kind: "adopt", ...place, part, ...kept }, DEPOSED);
    }
  }
}
