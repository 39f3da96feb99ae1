/**
 * This module tracks the SASL login of one Kafka connection and the principal that results from it.
 */

import type { Clock } from "../../../base/time/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import {
  AuthenticatedLogin,
  isUpToDate,
  type Principal,
  type UserDirectory,
} from "../../../consensus/net/handshake/credentials.ts";
import { withDelayedRefusal } from "../../../consensus/net/handshake/login_attempts.ts";
import { kafkaError } from "../wire/error_codes.ts";
import { mechanisms, type SaslExchange, type SaslOptions } from "./sasl.ts";

export interface LoginOptions extends SaslOptions {
  /**
   * The users of the cluster. Unlike `users`, the directory does not include the special user whose
   * password is the client token.
   */
  readonly directory: UserDirectory;
  readonly clock: Clock;
  /**
   * Whether the PLAIN mechanism is allowed. It is allowed only on connections that cannot be
   * intercepted.
   */
  readonly allowsPlain: boolean;
  /** Returns the principal of a client that has logged in with this user name. */
  readonly principalOf: (user: string) => Principal;
  /**
   * Called whenever the connection gets a new principal. Throws if a connection limit is reached.
   */
  readonly admit: (principal: Principal) => void;
}

/** The login state of one connection. */
export class Login {
  private authenticatedLogin: AuthenticatedLogin | null = null;
  private exchange: SaslExchange | null = null;
  /** Whether the list of users was up to date at every step of the exchange. */
  private wasUpToDate = false;
  /**
   * Whether SASL messages arrive without Kafka request headers, as they do after SaslHandshake
   * version 0.
   */
  expectsRawSasl = false;

  constructor(private readonly options: LoginOptions) {}

  /** The completed login, or null if the client has not logged in. */
  get authenticated(): AuthenticatedLogin | null {
    return this.authenticatedLogin;
  }

  /** The client's principal, or null if the client has not logged in. */
  get principal(): Principal | null {
    return this.authenticatedLogin?.principal ?? null;
  }

  /**
   * Whether the client must log in. This is also true if its user account has been changed since
   * the login.
   */
  get isRequired(): boolean {
    return this.authenticatedLogin === null || !this.authenticatedLogin.isValid;
  }

  /**
   * The SASL mechanisms on offer. PLAIN is offered only if allowed, because it sends the password
   * unencrypted.
   */
  get mechanisms(): string[] {
    return Object.keys(mechanisms).filter((name) => this.options.allowsPlain || name !== "PLAIN");
  }

  setPrincipal(principal: Principal): void {
    this.options.admit(principal);
    this.authenticatedLogin = new AuthenticatedLogin(this.options.directory, principal);
  }

  /** Starts a SASL exchange. Returns a Kafka error code, which is `none` on success. */
  begin(mechanism: string, isRawSasl: boolean): number {
    // A client that does not need to log in may still do so, but only once.
    if ((this.principal?.kind ?? "anonymous") !== "anonymous") return kafkaError.illegalSaslState;
    if (!this.mechanisms.includes(mechanism)) return kafkaError.unsupportedSaslMechanism;
    this.exchange = mechanisms[mechanism](this.options);
    this.wasUpToDate = true;
    this.expectsRawSasl = isRawSasl;
    return kafkaError.none;
  }

  /** Returns the response to the client's next SASL message. Rejects if the exchange fails. */
  async response(message: Uint8Array): Promise<Uint8Array> {
    const { exchange } = this;
    this.exchange = null;
    const runStep = () => this.runStep(exchange!, message);
    const { response, user } = await withDelayedRefusal(this.options.clock, runStep);
    if (user === null) this.exchange = exchange;
    else {
      this.setPrincipal(this.options.principalOf(user));
      this.expectsRawSasl = false;
    }
    return response;
  }

  /**
   * Runs one step of the exchange. If the broker's list of users is not up to date, a failure is
   * reported as temporary, because some clients treat a wrong password as fatal.
   */
  private runStep(exchange: SaslExchange, message: Uint8Array): ReturnType<SaslExchange> {
    this.wasUpToDate &&= isUpToDate(this.options.directory);
    try {
      return exchange(message);
    } catch (thrown) {
      if (this.wasUpToDate) throw thrown;
      const reason = "this broker has not received the list of users yet";
      throw new TrilogError("unavailable", `Cannot log in: ${reason}`);
    }
  }

  get isInProgress(): boolean {
    return this.exchange !== null;
  }
}
