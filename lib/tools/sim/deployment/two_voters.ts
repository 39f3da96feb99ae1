/**
 * Among servers no group has two voters: the loss of either would stop both. The exception is a group of
 * three with a damaged replica, whose vote was gone before the group let it go.
 */

import type { Replica } from "../../../consensus/multiraft/replica.ts";
import { BrokenInvariant } from "../oracle.ts";

export class TwoVoters {
  private readonly hadThree = new Set<string>();

  constructor(private readonly mayBeDamaged: (group: string) => boolean) {}

  /** Throws `BrokenInvariant`. */
  check({ group, raft: { membership: { voters } } }: Replica): void {
    if (voters.length > 2) this.hadThree.add(group);
    if (voters.length !== 2 || (this.hadThree.has(group) && this.mayBeDamaged(group))) return;
    throw new BrokenInvariant(`group ${group} has two voters: ${voters.join(" and ")}`);
  }
}
