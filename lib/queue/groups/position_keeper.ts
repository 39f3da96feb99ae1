/**
 * The leader of a home, as the keeper of positions. What a partition has kept itself is taken over
 * before the first answer about it: until then a position is not known, which is not the same as none.
 */

import type { Clock } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { Gatherer } from "../../base/gatherer.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { Place, PositionChange } from "../protocol/homes.ts";
import { encodeCommand, type HomeCommand } from "./commands.ts";
import type { GroupMachine } from "./machine.ts";

/** Lists as `GroupTable` and `ConsumerTable` store them. */
export interface KeptPositions {
  readonly groups: readonly Packable[];
  readonly consumers: readonly Packable[];
}

export interface PositionKeeperOptions {
  readonly clock: Clock;
  readonly machine: GroupMachine;
  /** Term of the leadership. */
  readonly term: number;
  /** Has a command replicated; gives what the machine answered. */
  readonly propose: (command: Uint8Array) => Promise<{ answer: Packable }>;
  /** What a partition has kept itself of this home's groups and consumers; it keeps no more from now on. */
  readonly kept: (place: Place) => Promise<KeptPositions>;
}

/** Positions in one entry when they are taken over; each may have a remark of some kilobytes. */
const ADOPTED_AT_ONCE = 100;
/** Bytes of changes in one entry, roughly. */
const PORTION_BYTES = 256 * 1024;

export class PositionKeeper {
  private readonly takeovers = new Map<string, Promise<void>>();
  private readonly changes: Gatherer<PositionChange, Packable>;

  constructor(private readonly options: PositionKeeperOptions) {
    this.changes = new Gatherer({
      clock: options.clock,
      portion: { most: PORTION_BYTES, sizeOf: ({ command }) => command.length },
      run: async (together) => {
        const changes = together.map(({ place: { groupId }, ...change }) => ({
          groupId,
          ...change,
        }));
        return await this.run({ kind: "move", changes }) as readonly Packable[];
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
    await this.run({ kind: "forget", groupIds });
  }

  private async takeOver(place: Place): Promise<void> {
    const { groups, consumers } = await this.options.kept(place);
    const last = Math.ceil(Math.max(1, groups.length, consumers.length) / ADOPTED_AT_ONCE) - 1;
    for (let part = 0; part <= last; part += 1) {
      const own = (list: readonly Packable[]) =>
        list.slice(part * ADOPTED_AT_ONCE, (part + 1) * ADOPTED_AT_ONCE);
      const kept = { groups: own(groups), consumers: own(consumers) };
      await this.run({ kind: "adopt", ...place, part, isLast: part === last, ...kept });
    }
  }

  private async run(command: HomeCommand): Promise<Packable> {
    const { propose, term } = this.options;
    const { answer } = await propose(encodeCommand(command, term));
    if (answer !== false) return answer;
    const state = "another broker leads the group's home by now";
    throw new TrilogError("not_leader", `Cannot keep positions: ${state}`);
  }
}
