/** How the commands that are clients call servers. */

import { systemClock } from "../../base/system_clock.ts";
import { systemRandom } from "../../base/system_random.ts";
import { newCounters } from "../../consensus/net/counters.ts";
import { clientPolicy } from "../../consensus/net/handshake.ts";
import { type MappedClientOptions, MappedRpcClient } from "../../consensus/net/mapped_client.ts";
import type { RpcClient } from "../../consensus/net/rpc_client.ts";
import type { Credential } from "../../consensus/net/keys.ts";
import type { Sockets } from "../../consensus/net/socket.ts";
import { clientCredential, type SecretFlags } from "./secrets.ts";
import { clientSockets, type TlsFlags } from "./tls_files.ts";

/** How a client reaches servers, and what it proves to them. */
export interface ClientAccess {
  readonly credential: Credential;
  readonly sockets: Sockets;
}

/** What the flags of a client say of both. Throws `usage`. */
export function clientAccess(flags: SecretFlags & TlsFlags): ClientAccess {
  return { credential: clientCredential(flags), sockets: clientSockets(flags) };
}

/**
 * A caller with the credential of the flags; `name` is for the servers' logs. Close it at the end. The
 * last argument lets it find servers behind port mappings.
 */
export function newCaller(
  flags: SecretFlags & TlsFlags,
  name: string,
  addresses: Pick<MappedClientOptions, "bootstrap" | "publicAddressOf"> = { bootstrap: [] },
): RpcClient {
  const { credential, sockets } = clientAccess(flags);
  return new MappedRpcClient({
    ...addresses,
    policy: clientPolicy(name, credential),
    sockets,
    clock: systemClock,
    random: systemRandom,
    counters: newCounters(),
  });
}
