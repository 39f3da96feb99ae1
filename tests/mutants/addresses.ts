/** These mutants affect port mappings and servers that change their addresses. */

import type { Mutant } from "./mutant.ts";

const ADDRESSES = "tests/server/addresses_test.ts";

export const addressMutants: readonly Mutant[] = [
  {
    name: "mapped-address-not-learnt",
    file: "lib/consensus/net/mapped_client.ts",
    find: "this.routes.set(advertised, dialled);",
    put: "",
    breaks: "A client outside a port mapping connects to the internal addresses.",
    killers: [ADDRESSES],
  },
  {
    name: "mapped-address-not-checked",
    file: "lib/consensus/net/mapped_client.ts",
    find: "throw this.discardRoute(route, address);",
    put: "return;",
    breaks: "A call goes to whichever server answers at a published port after a reconnect.",
    killers: [ADDRESSES],
  },
  {
    name: "public-address-for-everyone",
    file: "lib/consensus/net/client_origin.ts",
    find: 'origin.isOutside && publicAddress !== ""',
    put: 'publicAddress !== ""',
    breaks: "Kafka clients inside the network are sent to the published ports.",
    killers: [ADDRESSES],
  },
  {
    name: "public-address-never-registered",
    file: "lib/queue/broker/links/manager_link.ts",
    find: "!this.registered || canPublish",
    put: "!this.registered",
    breaks: "A broker that started below feature level 3 has no public address until it is " +
      "restarted.",
    killers: [ADDRESSES],
  },
  {
    name: "own-advertised-address-dialled",
    file: "lib/consensus/multiraft/process.ts",
    find: "address === this.address ? this.bound : options.siblings?.get(address)",
    put: "options.siblings?.get(address)",
    breaks: "A server that advertises the external side of a port mapping never becomes ready.",
    killers: ["tests/server/ready_test.ts"],
  },
  {
    name: "moved-member-address-discarded",
    file: "lib/consensus/node/node.ts",
    find: "if (isMember) this.process.peers.addReportedAddress(id, address);",
    put: "if (isMember) return;",
    breaks: "Servers that have all changed their addresses elect no leader.",
    killers: [ADDRESSES],
  },
  {
    name: "members-not-located",
    file: "lib/consensus/node/node.ts",
    find: "this.bootstrap.locateMembers(replica.raft.leader !== null);",
    put: "",
    breaks: "Servers that crashed while they recorded their new addresses never find each other.",
    killers: [ADDRESSES],
  },
];
