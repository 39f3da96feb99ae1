/**
 * This module creates a client's connections, which authenticate with the credentials in its
 * options.
 */

import type { Random } from "../../base/prng.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";
import { rejectForApplication } from "../application_wording.ts";
import { newCounters } from "../../consensus/net/reports/counters.ts";
import { clientPolicy } from "../../consensus/net/handshake/handshake.ts";
import {
  type Credential,
  tokenCredential,
  userCredential,
} from "../../consensus/net/handshake/keys.ts";
import {
  type MappedClientOptions,
  MappedRpcClient,
} from "../../consensus/net/addresses/mapped_client.ts";
import type { RpcClient } from "../../consensus/net/rpc_client.ts";
import { TlsSockets } from "../../consensus/net/tls/tls.ts";
import type { ClientOptions } from "../client_options.ts";
import { tokenOption } from "../options.ts";
import { publicAddressOf } from "./public_addresses.ts";

interface ConnectionOwner {
  readonly clock: Clock;
  readonly random: Random;
  readonly clusterId: string | null;
  readonly newRequestId: () => string;
  readonly isApplication: boolean;
}

/** A client with a longer bootstrap list would open many connections that it never uses. */
const MAX_EAGER_DIALS = 7;
/** The dials that no call needs may outlast the first response by this long. */
const DIAL_GRACE_MS = 500;

class ApplicationConnections extends MappedRpcClient {
  /** The addresses that are dialled together with the first call, whose successors may need them. */
  private readonly undialled: string[];
  private readonly clock: Clock;
  /** Whether those addresses have been dialled, and no call has succeeded yet. */
  private isStarting = false;
  private graceTimer: Timer | null = null;

  constructor(options: MappedClientOptions) {
    super(options);
    this.clock = options.clock;
    this.undialled = options.bootstrap.length > MAX_EAGER_DIALS ? [] : [...options.bootstrap];
  }

  override call(...request: Parameters<RpcClient["call"]>): ReturnType<RpcClient["call"]> {
    const response = super.call(...request);
    if (this.undialled.length > 1) {
      this.isStarting = true;
      for (const address of this.undialled.splice(0)) this.dialAhead(address);
    }
    if (!this.isStarting) return response.catch(rejectForApplication);
    return response.then((result) => {
      this.limitDials();
      return result;
    }, rejectForApplication);
  }

  override close(...reason: Parameters<RpcClient["close"]>): void {
    this.graceTimer?.cancel();
    this.isStarting = false;
    super.close(...reason);
  }

  /** Otherwise a silent address would delay the exit of a process that has never needed it. */
  private limitDials(): void {
    if (!this.isStarting) return;
    this.isStarting = false;
    this.graceTimer = this.clock.after(DIAL_GRACE_MS, () => this.endUnneededDials());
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
    sockets: options.tlsCa === undefined || options.tlsCa === ""
      ? options.sockets
      : new TlsSockets({ certificateAuthorities: [options.tlsCa], certificate: null }),
  });
}

function credentialOf({ user, password = "", token, credential }: ClientOptions): Credential {
  if (user) return userCredential(user, password);
  return credential ?? tokenCredential(tokenOption(token));
}
