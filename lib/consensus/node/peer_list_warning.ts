/**
 * A member that lists none of the other members is protected only by their recall, which cannot
 * reach it during a partition. It therefore asks its operator, once in each run, to complete the list.
 */

import { isValidName } from "../../base/limits.ts";
import type { Logger } from "../../base/logging/logger.ts";
import type { Membership, NodeInfo } from "../raft/types.ts";

export interface PeerListOptions {
  readonly name: string;
  readonly logger: Logger;
  /** The listed peers, without this node. */
  readonly otherPeers: () => readonly NodeInfo[];
  /** Whether the list is a server's `--join`, whose addresses may be aliases of the members' own. */
  readonly isJoinList: boolean;
}

export class PeerListWarning {
  private hasWarned = false;
  private checked: Membership | null = null;

  constructor(private readonly options: PeerListOptions) {}

  check(membership: Membership): void {
    if (this.hasWarned || membership === this.checked) return;
    this.checked = membership;
    const { name, logger, otherPeers, isJoinList } = this.options;
    // An identity that is being replaced has a temporary name, which no list may contain.
    const members = Object.values(membership.nodes).filter((member) => isValidName(member.name));
    const others = members.filter((member) => member.name !== name);
    const isMember = (peer: NodeInfo) =>
      isJoinList || others.some(({ name }) => name === peer.name);
    if (others.length === 0 || otherPeers().some(isMember)) return;
    this.hasWarned = true;
    const risk = "otherwise it could, with an empty data directory, bootstrap another cluster";
    // Without the node itself, the list could not bootstrap a cluster after a total loss.
    const listOf = (text: (member: NodeInfo) => string) =>
      [...new Set(members.map(text))].sort().join();
    if (isJoinList) {
      logger.warn(`from now on start this server with --join; ${risk}`, {
        join: listOf(({ address }) => address),
      });
    } else {
      logger.warn(`from now on start this node with all members as its peers; ${risk}`, {
        peers: listOf(({ name, address }) => `${name}=${address}`),
      });
    }
  }
}
