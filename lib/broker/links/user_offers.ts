/**
 * This module passes each change of the users on to the other servers. A server that is cut off from
 * the managers' leader keeps serving the users that it knows, because it cannot tell that from an
 * outage of the managers. It would accept an old password for as long as it stays cut off, although
 * it still replicates with brokers that know the new one.
 */

import type { Clock } from "../../base/time/clock.ts";
import type { PeriodicTask } from "../../base/async/periodic.ts";
import type { IdleMode } from "../../consensus/multiraft/idle/idle_mode.ts";
import type { Access } from "../../protocol/access/access.ts";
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
/** The delay before an offer is repeated. */
const RETRY_MS = 1_000;
/**
 * The interval at which a server that was sent the users is asked for its version again. A manager
 * keeps them only in memory, so a restart takes it back to the users in its log.
 */
const RECHECK_MS = 5_000;
/** The version of a cluster that has never had a user. */
const FIRST_VERSION = 1;

interface Receiver {
  /** The version that the server has reported. */
  version: number;
  /** The version that this broker has last sent to it. */
  sentVersion: number;
  /** The monotonic time until which `version` is trusted. */
  trustedUntilMs: number;
  /** The earliest time of the next offer. */
  nextMs: number;
}

export class UserOffers {
  private readonly receivers = new Map<string, Receiver>();
  private timer: PeriodicTask | null = null;

  constructor(private readonly options: UserOffersOptions) {}

  start(idleMode: IdleMode): void {
    this.timer = idleMode.every(CHECK_INTERVAL_MS, () => false, () => this.check());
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
      sentVersion: 0,
      trustedUntilMs: Infinity,
      nextMs: 0,
    });
    const nowMs = clock.monotonicMs();
    const isCurrent = receiver.version >= access.version && nowMs < receiver.trustedUntilMs;
    if (isCurrent || nowMs < receiver.nextMs) return;
    receiver.nextMs = Infinity;
    this.offer(method, address, receiver).then((version) => {
      const trustedUntilMs = version === receiver.sentVersion ? nowMs + RECHECK_MS : Infinity;
      Object.assign(receiver, { version, trustedUntilMs, nextMs: 0 });
    }, () => receiver.nextMs = clock.monotonicMs() + RETRY_MS);
  }

  /** Returns the receiver's version. Most have heard from the managers, and are sent no users. */
  private async offer(method: OfferMethod, address: string, receiver: Receiver): Promise<number> {
    const { access, caller } = this.options;
    const send = (hasUsers: boolean) => {
      const request = { version: access.version, users: hasUsers ? access.list() : null };
      return callMethod(caller, address, method, request, REQUEST_MS);
    };
    const { version } = await send(false);
    if (version >= access.version) return version;
    receiver.sentVersion = access.version;
    return (await send(true)).version;
  }
}
