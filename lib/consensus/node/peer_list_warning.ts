/**
 * A member that lists none of the other members is protected only by their recall, which cannot
 * reach it during a partition. It therefore asks its operator to complete the list, and repeats the
 * request whenever the members change.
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
  private advisedList = "";
  private checked: Membership | null = null;

  constructor(private readonly options: PeerListOptions) {}

  check(membership: Membership): void {
    if (membership === this.checked) return;
    this.checked = membership;
    const { name, logger, otherPeers, isJoinList } = this.options;
    // An identity that is being replaced has a temporary name, which no list may contain.
    const members = Object.values(membership.nodes).filter((member) => isValidName(member.name));
    const others = members.filter((member) => member.name !== name);
    const isMember = (peer: NodeInfo) =>
      isJoinList || others.some(({ name }) => name === peer.name);
    if (others.length === 0 || otherPeers().some(isMember)) return;
    // Without the node itself, the list could not bootstrap a cluster after a total loss.
    const entries = members.map(({ name, address }) => isJoinList ? address : `${name}=${address}`);
    const list = [...new Set(entries)].sort().join();
    if (list === this.advisedList) return;
    this.advisedList = list;
    const risk = "otherwise it could, with an empty data directory, bootstrap another cluster";
    const [advice, fields] = isJoinList
      ? ["start this server with --join", { join: list }]
      : ["start this node with all members as its peers", { peers: list }];
    logger.warn(`from now on ${advice}; ${risk}`, fields);
  }
}
