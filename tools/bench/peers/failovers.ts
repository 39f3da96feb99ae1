/** This module repeats the failover of a system whose killed node the benchmark cannot restart. */

import { withHarness } from "../../harness/harness.ts";
import { MAX_PEER_KILLS, type Peer } from "./peer.ts";

/** Returns a peer that starts three new nodes for each kill after the first. */
export function withRepeatedFailovers(peer: Peer): Peer {
  return {
    ...peer,
    async start(harness) {
      const nodes = await peer.start(harness);
      const killInNewNodes = () =>
        withHarness(async (fresh) => await (await peer.start(fresh)).failover!(1), harness.binary);
      return {
        ...nodes,
        async failover(kills) {
          const gaps = [...await nodes.failover!(1)];
          while (gaps.length < Math.min(kills, MAX_PEER_KILLS)) {
            gaps.push(...await killInNewNodes());
          }
          return gaps;
        },
      };
    },
  };
}
