/**
 * This module creates a client's connections, which authenticate with the credentials in its
 * options.
 */

import type { Random } from "../../base/prng.ts";
import type { Clock } from "../../base/time/clock.ts";
import { rejectForApplication } from "../application_wording.ts";
import { newCounters } from "../../consensus/net/reports/counters.ts";
import { clientPolicy } from "../../consensus/net/handshake/handshake.ts";
import {
  type Credential,
  tokenCredential,
  userCredential,
} from "../../consensus/net/handshake/keys.ts";
import { MappedRpcClient } from "../../consensus/net/addresses/mapped_client.ts";
import type { RpcClient } from "../../consensus/net/rpc_client.ts";
import { TlsSockets } from "../../consensus/net/tls/tls.ts";
import type { ClientOptions } from "../client_options.ts";
import { publicAddressOf } from "./public_addresses.ts";

interface ConnectionOwner {
  readonly clock: Clock;
  readonly random: Random;
  readonly clusterId: string | null;
  readonly newRequestId: () => string;
  readonly isApplication: boolean;
}

class ApplicationConnections extends MappedRpcClient {
  override call(...request: Parameters<RpcClient["call"]>): ReturnType<RpcClient["call"]> {
    return super.call(...request).catch(rejectForApplication);
  }
}

export function createConnections(client: ConnectionOwner, options: ClientOptions): RpcClient {
  const { name = "client" } = options;
  // The cluster id is checked because another cluster may use the same partition ids for
  // different topics.
  const clusterId = () => client.clusterId;
  const Connections = client.isApplication ? ApplicationConnections : MappedRpcClient;
  return new Connections({
    bootstrap: options.bootstrap,
    publicAddressOf,
    policy: clientPolicy(name, credentialOf(options), client.newRequestId, clusterId),
    clock: client.clock,
    random: client.random,
    counters: newCounters(),
    sockets: options.tlsCa === undefined
      ? options.sockets
      : new TlsSockets({ certificateAuthorities: [options.tlsCa], certificate: null }),
  });
}

function credentialOf({ user, password = "", token = "", credential }: ClientOptions): Credential {
  if (user !== undefined) return userCredential(user, password);
  return credential ?? tokenCredential(token);
}
