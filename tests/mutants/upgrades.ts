/** These mutants affect the clients of earlier releases during an upgrade. */

import type { Mutant } from "./mutant.ts";

export const upgradeMutants: readonly Mutant[] = [
  {
    name: "first-release-client-admitted-before-users",
    file: "lib/consensus/net/handshake/accept_handshake.ts",
    find: "if (!hasToken && anonymous && !users.ready) throw usersNotLoaded();",
    put: "",
    breaks: "A server that does not know its users yet admits a client of the first release.",
    killers: ["tests/consensus/net/handshake_test.ts"],
  },
];
