/** This module creates the RPC client with which commands call servers. */

import { systemClock } from "../../base/time/system_clock.ts";
import { systemRandom } from "../../base/system_random.ts";
import { newCounters } from "../../consensus/net/reports/counters.ts";
import { clientPolicy } from "../../consensus/net/handshake/handshake.ts";
import {
  type MappedClientOptions,
  MappedRpcClient,
} from "../../consensus/net/addresses/mapped_client.ts";
import type { RpcClient } from "../../consensus/net/rpc_client.ts";
import type { Credential } from "../../consensus/net/handshake/keys.ts";
import type { Sockets } from "../../consensus/net/socket.ts";
import { clientCredential, type SecretFlags } from "./secrets.ts";
import { clientSockets, type TlsFlags } from "./tls_files.ts";

/** The transport that a client uses, and the credential that it authenticates with. */
export interface ClientAccess {
  readonly credential: Credential;
  readonly sockets: Sockets;
}

/** Returns the transport and credential that a client's flags select. Throws `usage`. */
export function clientAccess(flags: SecretFlags & TlsFlags): ClientAccess {
  return { credential: clientCredential(flags), sockets: clientSockets(flags) };
}

/**
 * Creates an RPC client that authenticates as the flags specify. `name` appears in the servers'
 * logs, and `addresses` lets the client find servers behind port mappings. The client must be
 * closed after use.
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
