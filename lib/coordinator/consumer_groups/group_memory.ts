/**
 * PURE. This module limits the total size of the members of all groups of one protocol, because
 * every replica holds them in memory and in its snapshots. Each group is guaranteed a fixed share
 * of the limit, regardless of how much the other groups use.
 */

import { limits } from "../../base/limits.ts";
import { type GroupsView, shareOf } from "../../manager/metadata/groups/group_state.ts";

/** The approximate overhead of a member, in addition to the data in its join request. */
export const MEMBER_BYTES = 512;

export class GroupMemory<Group extends object> {
  private readonly sizes = new WeakMap<Group, number>();

  /** `sizeOf` estimates the stored size of a group, in bytes. */
  constructor(
    private readonly sizeOf: (group: Group) => number,
    private readonly maxBytes: number = limits.groupsBytes,
  ) {}

  /** Returns the stored size of a group, or 0 if the group does not exist. */
  bytesOf(group: Group | undefined): number {
    if (group === undefined) return 0;
    const bytes = this.sizes.get(group) ?? this.sizeOf(group);
    this.sizes.set(group, bytes);
    return bytes;
  }

  /**
   * Returns whether the named group may grow to `bytes`. `joiningBytes` returns how much the other
   * groups are about to grow; it is called only if the group exceeds its guaranteed share.
   */
  hasCapacity(
    state: Pick<GroupsView, "groupsShare">,
    groups: ReadonlyMap<string, Group>,
    name: string,
    bytes: number,
    joiningBytes: () => number = () => 0,
  ): boolean {
    if (bytes <= this.maxBytes / limits.groups) return true;
    let sum = bytes + joiningBytes();
    for (const [other, group] of groups) if (other !== name) sum += this.bytesOf(group);
    return sum <= shareOf(state, this.maxBytes);
  }
}
