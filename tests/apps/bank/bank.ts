/** A bank machine driven by commands and questions as values, with the log's indexes counted. */

import {
  type Answer,
  bankApp,
  type Command,
  type Question,
} from "../../../lib/apps/bank/application.ts";
import { BankMachine } from "../../../lib/apps/bank/machine.ts";
import type { Packable } from "../../../lib/base/msgpack.ts";
import { type AtmClient, type BankOutcome, language } from "../../../lib/apps/bank/client.ts";

type WithoutId<T> = T extends unknown ? Omit<T, "requestId"> : never;

export class Bank {
  index = 0;
  private ids = 0;

  constructor(readonly machine = new BankMachine()) {}

  /** Applies a command under an id of its own. */
  run(command: WithoutId<Command>): Answer {
    this.ids += 1;
    return this.repeat({ ...command, requestId: `auto-${this.ids}` } as Command);
  }

  /** Applies a command under the id it names. */
  repeat(command: Command): Answer {
    return bankApp.decodeAnswer(this.applyBytes(bankApp.encodeCommand(command)));
  }

  applyBytes(command: Uint8Array): Packable {
    this.index += 1;
    const context = { index: this.index, term: 1, timeMs: 1_700_000_000_000 + this.index };
    return this.machine.apply(command, context);
  }

  ask(question: Question): Answer {
    return bankApp.decodeAnswer(this.machine.query(bankApp.encodeQuestion(question)));
  }

  deposit(account: string, cents: number): Answer {
    return this.run({ op: "deposit", account, cents });
  }

  withdraw(account: string, cents: number): Answer {
    return this.run({ op: "withdraw", account, cents });
  }

  transfer(from: string, to: string, cents: number): Answer {
    return this.run({ op: "transfer", from, to, cents });
  }

  balance(account: string): number | null {
    const answer = this.ask({ op: "balance", account });
    return answer.kind === "balance" ? answer.balanceCents : null;
  }

  /** A second bank at the same index, restored from this one's snapshot. */
  restored(machine = new BankMachine()): Bank {
    machine.restore(this.machine.snapshot());
    return Object.assign(new Bank(machine), { index: this.index });
  }
}

export function codeOf(answer: Answer): string {
  return answer.kind === "refused" ? answer.code : "ok";
}

export function balanceIs(account: string, balanceCents: number): Answer {
  return { kind: "balance", account, balanceCents };
}

/** The answer to a transfer from alice to bob. */
export function transferred(fromCents: number, toCents: number): Answer {
  return { kind: "transferred", from: "alice", to: "bob", fromCents, toCents };
}

export function accountsAre(...items: [name: string, cents: number][]): Answer {
  return { kind: "accounts", items, more: false };
}

/** What a typed line comes to at a client; null for a line of blanks. */
export async function bankLine(client: AtmClient, line: string): Promise<BankOutcome | null> {
  const parsed = language.line(line);
  if (parsed === null) return null;
  return parsed.ok ? await client.run(parsed.request) : parsed;
}
