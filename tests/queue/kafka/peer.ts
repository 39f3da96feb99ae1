/** The connection of a client that needs no login and may do everything. */

import { systemClock } from "../../../lib/base/system_clock.ts";
import { noUsers, type UserDirectory } from "../../../lib/consensus/net/credentials.ts";
import type { KafkaPeer } from "../../../lib/queue/kafka/dispatcher.ts";
import { Login } from "../../../lib/queue/kafka/login.ts";
import { ProduceOrder } from "../../../lib/queue/kafka/parts.ts";

/** The server's side of a login against these users, with a nonce and a salt that never change. */
export function loginAgainst(
  directory: UserDirectory,
  more: Partial<ConstructorParameters<typeof Login>[0]> = {},
): Login {
  return new Login({
    clock: systemClock,
    users: directory,
    directory,
    judge: (_, isRight) => isRight(),
    principalOf: (name) => ({ kind: "user", name }),
    newNonce: () => "n",
    saltOf: () => new Uint8Array(16),
    withPlain: true,
    admit: () => {},
    ...more,
  });
}

const login = loginAgainst(noUsers);
login.become({ kind: "anonymous" });
const { signal } = new AbortController();
export const PEER: KafkaPeer = {
  host: "127.0.0.1",
  signal,
  login,
  order: new ProduceOrder(systemClock, signal),
  allows: () => true,
  note: () => Promise.resolve(),
  managers: { request: () => Promise.reject(new Error("no manager is asked")) },
  groups: { request: () => Promise.reject(new Error("no group is asked for")) },
};
