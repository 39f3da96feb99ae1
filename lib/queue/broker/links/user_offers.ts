/**
 * This module passes each change of the users on to the other servers. A server that is cut off from
 * the managers' leader keeps serving the users that it knows, because it cannot tell that from an
 * outage of the managers. It would accept an old password for as long as it stays cut off, although
 * it still replicates with brokers that know the new one.
 */

import type { Clock } from "../../../base/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { every, type PeriodicTask } from "../../../base/periodic.ts";
import type { Access } from "../../access/access.ts";
import { callMethod, type Calls } from "../../protocol/calls.ts";
import { offerUsersToBrokerMethod, offerUsersToManagerMethod } from "../../protocol/users.ts";

type OfferMethod = typeof offerUsersToBrokerMethod;

export interface UserOffersOptions {
  readonly access: Access;
  readonly caller: Calls;
  readonly clock: Clock;
  /** Return the addresses of the cluster's servers. */
  readonly brokers: () => readonly string[];
  readonly managers: () => readonly string[];
}

const CHECK_INTERVAL_MS = 200;
const REQUEST_MS = 2_000;
/** The delay before an offer is repeated. A server of an earlier release may be upgraded meanwhile. */
const RETRY_MS = { unreachable: 1_000, unsupported: 30_000 };
/** The version of a cluster that has never had a user. */
const FIRST_VERSION = 1;

export class UserOffers {
  /** For each server, the version that it has, and the earliest time of the next offer. */
  private readonly receivers = new Map<string, { version: number; nextMs: number }>();
  private timer: PeriodicTask | null = null;

  constructor(private readonly options: UserOffersOptions) {}

  start(): void {
    this.timer = every(this.options.clock, CHECK_INTERVAL_MS, () => this.check());
  }

  stop(): void {
    this.timer?.cancel();
  }

  private check(): void {
    const { access, brokers, managers } = this.options;
    if (access.version <= FIRST_VERSION) return;
    for (const address of brokers()) this.offerIfDue(offerUsersToBrokerMethod, address);
    for (const address of managers()) this.offerIfDue(offerUsersToManagerMethod, address);
  }

  private offerIfDue(method: OfferMethod, address: string): void {
    const { access, clock } = this.options;
    const receiver = this.receivers.getOrInsert(`${method.name} ${address}`, {
      version: 0,
      nextMs: 0,
    });
    if (receiver.version >= access.version || clock.monotonicMs() < receiver.nextMs) return;
    receiver.nextMs = Infinity;
    this.offer(method, address).then((version) => {
      Object.assign(receiver, { version, nextMs: 0 });
    }, (thrown) => {
      const reason = toTrilogError(thrown).retryable ? "unreachable" : "unsupported";
      receiver.nextMs = clock.monotonicMs() + RETRY_MS[reason];
    });
  }

  /** Returns the receiver's version. Most have heard from the managers, and are sent no users. */
  private async offer(method: OfferMethod, address: string): Promise<number> {
    const { access, caller } = this.options;
    const send = (hasUsers: boolean) => {
      const request = { version: access.version, users: hasUsers ? access.list() : null };
      return callMethod(caller, address, method, request, REQUEST_MS);
    };
    const { version } = await send(false);
    return version >= access.version ? version : (await send(true)).version;
  }
}
