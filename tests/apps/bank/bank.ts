/** This helper drives a bank state machine with commands and queries, and assigns log indexes. */

import {
  bankApp,
  type BankResponse,
  type Command,
  type Query,
} from "../../../lib/apps/bank/application.ts";
import { BankMachine } from "../../../lib/apps/bank/machine.ts";
import type { Packable } from "../../../lib/base/encoding/msgpack.ts";
import { type AtmClient, type BankOutcome, language } from "../../../lib/apps/bank/client.ts";

type WithoutId<T> = T extends unknown ? Omit<T, "requestId"> : never;

export class Bank {
  index = 0;
  private ids = 0;

  constructor(readonly machine = new BankMachine()) {}

  /** Applies a command with a new request id. */
  run(command: WithoutId<Command>): BankResponse {
    this.ids += 1;
    return this.applyWithId({ ...command, requestId: `auto-${this.ids}` } as Command);
  }

  /** Applies a command with the request id that it already has. */
  applyWithId(command: Command): BankResponse {
    return bankApp.decodeResponse(this.applyBytes(bankApp.encodeCommand(command)));
  }

  applyBytes(command: Uint8Array): Packable {
    this.index += 1;
    const context = { index: this.index, term: 1, timeMs: 1_700_000_000_000 + this.index };
    return this.machine.apply(command, context);
  }

  query(query: Query): BankResponse {
    return bankApp.decodeResponse(this.machine.query(bankApp.encodeQuery(query)));
  }

  deposit(account: string, cents: number): BankResponse {
    return this.run({ op: "deposit", account, cents });
  }

  withdraw(account: string, cents: number): BankResponse {
    return this.run({ op: "withdraw", account, cents });
  }

  transfer(from: string, to: string, cents: number): BankResponse {
    return this.run({ op: "transfer", from, to, cents });
  }

  balance(account: string): number | null {
    const answer = this.query({ op: "balance", account });
    return answer.kind === "balance" ? answer.balanceCents : null;
  }

  /** Returns a second bank at the same index, restored from this one's snapshot. */
  restored(machine = new BankMachine()): Bank {
    machine.restore(this.machine.snapshot());
    return Object.assign(new Bank(machine), { index: this.index });
  }
}

export function codeOf(answer: BankResponse): string {
  return answer.kind === "refused" ? answer.code : "ok";
}

export function balanceIs(account: string, balanceCents: number): BankResponse {
  return { kind: "balance", account, balanceCents };
}

/** Returns the response to a transfer from alice to bob. */
export function transferred(fromCents: number, toCents: number): BankResponse {
  return { kind: "transferred", from: "alice", to: "bob", fromCents, toCents };
}

export function accountsAre(...items: [name: string, cents: number][]): BankResponse {
  return { kind: "accounts", items, more: false };
}

/** Runs a command line through a client. Returns null for an empty line. */
export async function bankLine(client: AtmClient, line: string): Promise<BankOutcome | null> {
  const parsed = language.line(line);
  if (parsed === null) return null;
  return parsed.ok ? await client.run(parsed.request) : parsed;
}
