/**
 * This module implements RPC for a client that may be outside the servers' network. Metadata and
 * redirects name servers by their advertised addresses, which are unreachable from outside a port
 * mapping or a tunnel. Every server reports its advertised address in the handshake. The client
 * uses these reports to discover the "route" to each server, which is the address at which the
 * client can reach that server. It sends all calls for the server to that address.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { unlessAborted } from "../../../base/async/abort.ts";
import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import { resolvesWithin } from "../../../base/async/retry.ts";
import { isWildcard, parseAddress, withHost } from "./address.ts";
import type { RemoteIdentity } from "../handshake/handshake.ts";
import type { LinkOptions } from "../link.ts";
import { type Caller, type CallOptions, RpcClient } from "../rpc_client.ts";

export interface MappedClientOptions extends LinkOptions {
  /** The addresses that the user gave. */
  readonly bootstrap: readonly string[];
  /**
   * Asks the server at `via` for another server's public address. Resolves to null if it has none.
   */
  readonly publicAddressOf?: PublicAddressLookup | undefined;
}

export type PublicAddressLookup = (
  caller: Caller,
  via: string,
  advertised: string,
) => Promise<string | null>;

/**
 * The delay before the next candidate address is dialled, in case the previous one drops packets.
 */
const HEAD_START_MS = 150;
/**
 * The maximum time for which a call waits for a route search before it tries the advertised
 * address.
 */
const SEARCH_MS = 1_000;

export class MappedRpcClient extends RpcClient {
  /** The address to dial for each advertised address. */
  private readonly routes = new Map<string, string>();
  /**
   * The last route search for each advertised address. `running` is null once the search has ended.
   */
  private readonly searches = new Map<string, { startMs: number; running: Promise<void> | null }>();
  /** Whether any server was reached at an address other than its advertised one. */
  private isMapped = false;

  constructor(private readonly settings: MappedClientOptions) {
    const { bootstrap } = settings;
    super({ ...settings, soleAddress: bootstrap.length === 1 ? bootstrap[0] : undefined });
  }

  override call(
    address: string,
    method: string,
    params: Packable,
    options: CallOptions,
  ): Promise<Packable> {
    const isUnknown = this.isMapped && !this.routes.has(address) &&
      !this.settings.bootstrap.includes(address);
    const search = isUnknown ? this.search(address) : null;
    if (search === null) return this.send(address, method, params, options);
    return this.sendAfter(search, address, method, params, options);
  }

  override isConnected(address: string): boolean {
    return super.isConnected(this.routes.get(address) ?? address);
  }

  protected override connected(dialled: string, { addresses }: RemoteIdentity): void {
    if (addresses === undefined) return;
    const { advertised } = addresses;
    const route = this.routes.get(advertised);
    if (route === undefined || !this.leadsTo(route, advertised)) {
      this.routes.set(advertised, dialled);
    }
    if (advertised === dialled || this.isMapped) return;
    this.isMapped = true;
    // Connect to all bootstrap addresses now, to find out which server each one leads to. One
    // server's advertised address may be another server's external address, and calls would then
    // reach the wrong server without any error.
    for (const address of this.settings.bootstrap) {
      this.connect(address).catch(ignoreBecause("a call to that server reports it"));
    }
  }

  private async sendAfter(
    search: Promise<void>,
    address: string,
    method: string,
    params: Packable,
    options: CallOptions,
  ): Promise<Packable> {
    const { clock } = this.settings;
    const endMs = clock.monotonicMs() + options.deadlineMs;
    const waiting = resolvesWithin(clock, Math.min(SEARCH_MS, options.deadlineMs), search);
    await (options.signal === undefined ? waiting : unlessAborted(waiting, options.signal));
    const deadlineMs = Math.max(1, Math.ceil(endMs - clock.monotonicMs()));
    return await this.send(address, method, params, { ...options, deadlineMs });
  }

  private send(
    address: string,
    method: string,
    params: Packable,
    options: CallOptions,
  ): Promise<Packable> {
    const route = this.routes.get(address) ?? address;
    this.dropIfStale(route);
    const isReady = route === address
      ? this.serverAt(route) !== null
      : this.leadsTo(route, address);
    if (isReady) return this.callUnchecked(route, method, params, options);
    // A load balancer or a reused port may lead to another server this time.
    const checkLevel = (level: number) => {
      if (route !== address && !this.leadsTo(route, address)) {
        throw this.discardRoute(route, address);
      }
      return options.checkLevel?.(level);
    };
    const isPublic = options.isPublic && route === address;
    return this.callUnchecked(route, method, params, { ...options, checkLevel, isPublic }).catch(
      (thrown) => {
        // No call waits for this search, because a server that had a route is most likely just down.
        const mayHaveMoved = this.isMapped && !this.settings.bootstrap.includes(address);
        if (mayHaveMoved && toTrilogError(thrown).code === "unavailable") void this.search(address);
        throw thrown;
      },
    );
  }

  /** Whether the connection to `route` is open and ends at the server that advertises `address`. */
  private leadsTo(route: string, address: string): boolean {
    const server = this.serverAt(route);
    if (server?.addresses?.advertised !== address) return false;
    const { clusterId } = this.settings.policy.local();
    return clusterId === null || server.clusterId === null || server.clusterId === clusterId;
  }

  /**
   * Discards a route that now leads to another server, and returns the error for the unsent call.
   */
  private discardRoute(route: string, address: string): TrilogError {
    if (this.routes.get(address) === route) {
      this.routes.delete(address);
      this.searches.delete(address);
    }
    const message = `Cannot reach ${address}: another server answers at ${route} now`;
    return new TrilogError("unavailable", message);
  }

  /**
   * Returns the running route search or starts a new one. Returns null if a search ended very
   * recently.
   */
  private search(address: string): Promise<void> | null {
    const { clock } = this.settings;
    const last = this.searches.get(address);
    if (last?.running) return last.running;
    if (last !== undefined && clock.monotonicMs() - last.startMs < SEARCH_MS) return null;
    const search = { startMs: clock.monotonicMs(), running: null as Promise<void> | null };
    this.searches.set(address, search);
    return search.running = this.dialCandidates(address).finally(() => search.running = null);
  }

  /**
   * Dials a server's candidate addresses, most likely first. {@link connected} records the one that
   * reaches it. Resolves when the server is found or the search times out.
   */
  private async dialCandidates(address: string): Promise<void> {
    const { bootstrap, clock } = this.settings;
    const isFound = () => this.leadsTo(this.routes.get(address) ?? address, address);
    const found = Promise.withResolvers<void>();
    const dial = async (candidates: readonly string[]) => {
      await Promise.allSettled(candidates.map(async (candidate) => {
        await this.connect(candidate);
        if (isFound()) found.resolve();
      }));
    };
    const steps = [
      () => dial(bootstrap),
      () => dial([this.direct(address)]),
      async () => dial(await this.publicAddresses(address)),
    ];
    const started: Promise<void>[] = [];
    for (const step of steps) {
      const dialling = step();
      started.push(dialling);
      await resolvesWithin(clock, HEAD_START_MS, Promise.race([found.promise, dialling]));
      if (isFound()) return;
    }
    await resolvesWithin(clock, SEARCH_MS, Promise.race([found.promise, Promise.all(started)]));
  }

  /**
   * Replaces a wildcard host with the host that this client has reached, because only a
   * single-machine cluster advertises a wildcard.
   */
  private direct(address: string): string {
    if (!isWildcard(address)) return address;
    const via = this.settings.bootstrap.find((server) => this.serverAt(server) !== null);
    return via === undefined ? address : withHost(address, parseAddress(via).hostname);
  }

  private async publicAddresses(address: string): Promise<readonly string[]> {
    const { publicAddressOf } = this.settings;
    if (publicAddressOf === undefined) return [];
    const servers = new Set([...this.settings.bootstrap, ...this.routes.values()]);
    const direct: Caller = { call: (...call) => super.call(...call) };
    for (const via of [...servers].filter((server) => this.serverAt(server) !== null)) {
      try {
        const found = await publicAddressOf(direct, via, address);
        return found === null ? [] : [found];
      } catch {
        // The next server may answer.
      }
    }
    return [];
  }
}
