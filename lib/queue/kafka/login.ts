/** The principal of a Kafka client's connection. */

import type { Clock } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import {
  type Principal,
  ProvenLogin,
  type UserDirectory,
} from "../../consensus/net/credentials.ts";
import { refusedLate } from "../../consensus/net/login_attempts.ts";
import { kafkaError } from "./error_codes.ts";
import { mechanisms, type SaslExchange, type SaslOptions } from "./sasl.ts";

export interface LoginOptions extends SaslOptions {
  /** The users of the cluster; `users` has the client token beside them. */
  readonly directory: UserDirectory;
  readonly clock: Clock;
  /** Whether passwords may come as they are: they cannot be read on the way. */
  readonly withPlain: boolean;
  /** What a client has proved that logged in under a name. */
  readonly principalOf: (user: string) => Principal;
  /** Called with each new owner of the connection; throws where there is no room for it. */
  readonly admit: (principal: Principal) => void;
}

/** The login of one connection. */
export class Login {
  private owner: ProvenLogin | null = null;
  private exchange: SaslExchange | null = null;
  /** After a handshake of version 0 the client's messages come without requests around them. */
  takesBareMessages = false;

  constructor(private readonly options: LoginOptions) {}

  /** Null: the client has to log in. */
  get principal(): Principal | null {
    return this.owner?.principal ?? null;
  }

  /** Whether the client has to log in, also because its user has changed since it did. */
  get isMissing(): boolean {
    return this.owner === null || !this.owner.isValid;
  }

  /** PLAIN shows the password to the network. */
  get mechanisms(): string[] {
    return Object.keys(mechanisms).filter((name) => this.options.withPlain || name !== "PLAIN");
  }

  become(principal: Principal): void {
    this.options.admit(principal);
    this.owner = new ProvenLogin(this.options.directory, principal);
  }

  /** Begins an exchange; returns the code of the refusal. */
  begin(mechanism: string, isBare: boolean): number {
    // A client that needs no login may log in all the same, once.
    if ((this.principal?.kind ?? "anonymous") !== "anonymous") return kafkaError.illegalSaslState;
    if (!this.mechanisms.includes(mechanism)) return kafkaError.unsupportedSaslMechanism;
    this.exchange = mechanisms[mechanism](this.options);
    this.takesBareMessages = isBare;
    return kafkaError.none;
  }

  /** The answer to the client's next message. Rejects with what ends the exchange. */
  async answer(message: Uint8Array): Promise<Uint8Array> {
    const { exchange } = this;
    this.exchange = null;
    const judge = () => this.judge(exchange!, message);
    const { answer, user } = await refusedLate(this.options.clock, judge);
    if (user === null) this.exchange = exchange;
    else {
      this.become(this.options.principalOf(user));
      this.takesBareMessages = false;
    }
    return answer;
  }

  /** A password that cannot be judged yet is not wrong, which would end some clients. */
  private judge(exchange: SaslExchange, message: Uint8Array): ReturnType<SaslExchange> {
    try {
      return exchange(message);
    } catch (thrown) {
      const { ready, current } = this.options.directory;
      if (ready && current !== false) throw thrown;
      const state = "this broker has not heard yet which users there are";
      throw new TrilogError("unavailable", `Cannot log in: ${state}`);
    }
  }

  get isUnderWay(): boolean {
    return this.exchange !== null;
  }
}
