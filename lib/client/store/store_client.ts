/** This module implements the library's client for the nodes of `trilog kv`. */

import type { Clock } from "../../base/time/clock.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { Random } from "../../base/prng.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { randomIdentity, systemRandom } from "../../base/system_random.ts";
import { newCounters } from "../../consensus/net/reports/counters.ts";
import { clientPolicy } from "../../consensus/net/handshake/handshake.ts";
import { type Credential, tokenCredential } from "../../consensus/net/handshake/keys.ts";
import { type Caller, RpcClient } from "../../consensus/net/rpc_client.ts";
import type { Sockets } from "../../consensus/net/socket.ts";
import { TlsSockets } from "../../consensus/net/tls/tls.ts";
import { RemoteBackend } from "../../consensus/node/backends.ts";
import { WATCH_METHOD } from "../../protocol/store_format.ts";
import { StoreRequests } from "./kv.ts";
import type { KeyValueStore, KvRequestOptions } from "./kv_types.ts";
import { rejectForApplication } from "../application_wording.ts";
import type { Lock, LockHolder, LockOptions, WatchLockOptions } from "./lock_types.ts";
import { processLabel } from "../system_environment.ts";
import { Locks } from "./locks.ts";
import { addressesOption, tokenOption } from "../options.ts";
import { withStoreEnvironment } from "../system_options.ts";
import { type FieldNames, requireKnownFields } from "../known_fields.ts";

/**
 * Options for connecting to the nodes of `trilog kv`. Only `nodes` is required. `token` and `tlsCa`
 * default to the files in `TRILOG_TOKEN_FILE` and `TRILOG_TLS_CA`. Pass an empty one to use none.
 */
export interface StoreClientOptions {
  /** The addresses (`host:port` or `name=host:port`) of one or more nodes. */
  readonly nodes: readonly string[];
  /** The cluster token or the client token, if the nodes require one. */
  readonly token?: string;
  /**
   * The PEM certificate of the certificate authority that signed the nodes' certificates. If it is
   * set, the client connects with TLS.
   */
  readonly tlsCa?: string;
  /**
   * The credential to authenticate with, as an alternative to `token`.
   *
   * @internal
   */
  readonly credential?: Credential;
  /** The name of this client in the nodes' logs. */
  readonly name?: string;
  /** The clock to use. Defaults to the system clock. */
  readonly clock?: Clock;
  /** The source of random numbers. Defaults to the system's. */
  readonly random?: Random;
  /** Generates the random part of request ids. Defaults to random ids. */
  readonly newRequestId?: () => string;
  /**
   * The network implementation. Defaults to the operating system's sockets.
   *
   * @internal
   */
  readonly sockets?: Sockets;
}

const OPTIONS: FieldNames<StoreClientOptions> = {
  nodes: true,
  token: true,
  tlsCa: true,
  credential: true,
  name: true,
  clock: true,
  random: true,
  newRequestId: true,
  sockets: true,
};

/** The longest long poll. A short one detects sooner that a node hangs. */
const MAX_WAIT_MS = 1_400;
/** The time that a node has to respond after the long poll has ended. */
const RESPONSE_MS = 1_000;

/** A transport to the nodes of `trilog kv`. */
export class NodeBackend extends RemoteBackend {
  protected override readonly extendsTimeouts = true;

  watch(prefix: Uint8Array, after: number, waitMs: number): Promise<Packable> {
    const holdMs = Math.min(waitMs, MAX_WAIT_MS);
    const params = [prefix, after, holdMs];
    return this.call(WATCH_METHOD, params, holdMs + RESPONSE_MS, (response) => response);
  }
}

/** A connection to a key-value store that has its own nodes, which `trilog kv` starts. */
export class StoreClient {
  /** The store. It has the same interface as the store of a cluster. */
  readonly kv: KeyValueStore;
  /** @internal */
  readonly clock: Clock;
  /** @internal */
  readonly random: Random;
  /** @internal */
  readonly newRequestId: () => string;
  /** @internal */
  readonly processLabel: (() => string) | undefined;
  private readonly connections: RpcClient;
  private readonly locks: Locks = new Locks(this);

  private constructor(options: StoreClientOptions) {
    const nodes = addressesOption("nodes", options.nodes);
    // Commands have a credential, and pass their own options on together with those of the library.
    const isApplication = options.credential === undefined;
    if (isApplication) {
      requireKnownFields("the options of StoreClient", options, OPTIONS);
    }
    const { name = "client", tlsCa } = options;
    const token = tokenOption(options.token);
    this.clock = options.clock ?? systemClock;
    this.random = options.random ?? systemRandom;
    this.newRequestId = options.newRequestId ?? randomIdentity;
    this.processLabel = options.newRequestId ? undefined : processLabel;
    this.connections = new RpcClient({
      policy: clientPolicy(name, options.credential ?? tokenCredential(token), this.newRequestId),
      clock: this.clock,
      random: this.random,
      counters: newCounters(),
      sockets: tlsCa === undefined || tlsCa === ""
        ? options.sockets
        : new TlsSockets({ certificateAuthorities: [tlsCa], certificate: null }),
    });
    const caller: Caller = isApplication
      ? { call: (...request) => this.connections.call(...request).catch(rejectForApplication) }
      : this.connections;
    this.kv = new StoreRequests(new NodeBackend(caller, nodes, this.clock), this);
  }

  /**
   * Returns a client that connects when it is first used. Throws `invalid_argument` for invalid
   * options.
   */
  static unconnected(options: StoreClientOptions): StoreClient {
    return new StoreClient(withStoreEnvironment(options));
  }

  /**
   * Connects to the nodes. Rejects with `unavailable` if the store does not answer within
   * `deadlineMs`, `unauthorized` if the token is wrong, or `invalid_argument` for invalid options.
   */
  static async connect(
    options: StoreClientOptions,
    deadlineMs: number = 5_000,
  ): Promise<StoreClient> {
    const client = StoreClient.unconnected(options);
    try {
      await client.kv.revision({ timeoutMs: deadlineMs });
      return client;
    } catch (error) {
      client.close();
      throw error;
    }
  }

  /**
   * Waits until a lock is free, takes it, and renews it until it is released. A lock is not
   * reentrant. Rejects with `lock_taken` after `waitMs`, and with `cancelled` if `signal` aborts.
   */
  lock(name: string, options: LockOptions = {}): Promise<Lock> {
    return this.locks.acquire(name, options);
  }

  /** Returns the holder of a lock, or null if the lock is free. */
  lockHolder(name: string, options: KvRequestOptions = {}): Promise<LockHolder | null> {
    return this.locks.holder(name, options);
  }

  /**
   * Yields the holder of a lock, or null if it is free, at once and after each change. It may skip
   * holders that were replaced quickly, and it waits while the store is unavailable.
   */
  watchLock(
    name: string,
    options: WatchLockOptions = {},
  ): AsyncIterableIterator<LockHolder | null> {
    return this.locks.watch(name, options);
  }

  /** Cancels all requests and closes all connections. Locks that are still held expire. */
  close(): void {
    this.locks.close();
    this.connections.close();
  }
}
