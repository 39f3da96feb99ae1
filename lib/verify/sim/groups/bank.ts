/**
 * This module defines the simulated workload of the bank, and its reference model, which tracks the
 * balances after each command. A version is the state of the bank at one point in the log.
 */

import {
  bankApp,
  type BankResponse,
  type Command,
  type Query,
} from "../../../apps/bank/application.ts";
import { BankMachine } from "../../../apps/bank/machine.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Index } from "../../../consensus/raft/types.ts";
import type { LoggedCommand } from "./command_watch.ts";
import type { Reference, WorkloadSpec } from "./workload.ts";

/** The accounts that every group has. */
const ACCOUNTS = ["alice", "bob", "carol", "dave"];

type Read = Extract<Query, { op: "balance" }>;

export const bankWorkload: WorkloadSpec<Command, Read, BankResponse, BankMachine> = {
  newMachine: () => new BankMachine(),
  newReference: () => new BankReference(),
  startBackgroundWork: () => {},
  app: bankApp,
  requestIdOf: ({ requestId }) => requestId,
  drawCommand: (random, requestId) =>
    drawCommand(random, requestId, random.pick(["deposit", "deposit", "withdraw", "transfer"])),
  drawQuery: (random) => ({ op: "balance", account: random.pick(ACCOUNTS) }),
  probeCommand: (random, requestId) => drawCommand(random, requestId, "deposit"),
  probeQuery: { op: "balance", account: "alice" },
};

function drawCommand(random: Prng, requestId: string, op: Command["op"]): Command {
  const [from, to] = random.shuffled(ACCOUNTS);
  const cents = random.between(1, 1000);
  if (op === "transfer") return { op, requestId, from, to, cents };
  return { op, requestId, account: from, cents };
}

class BankReference implements Reference<Command, Read, BankResponse> {
  readonly versions: Index[] = [0];
  private readonly balances = new Map<string, number>();
  /** The balances of all accounts in each version. */
  private readonly states: ReadonlyMap<string, number>[] = [new Map()];

  /** Applies a command, unless it is a duplicate. */
  apply({ index, command }: LoggedCommand<Command>, isFirstAttempt: boolean): void {
    if (!isFirstAttempt) return;
    const { balances } = this;
    const hasFunds = (account: string) => (balances.get(account) ?? -1) >= command.cents;
    if (command.op === "transfer") {
      if (hasFunds(command.from) && balances.has(command.to)) {
        this.add(command.from, -command.cents);
        this.add(command.to, command.cents);
      }
    } else if (command.op === "deposit") this.add(command.account, command.cents);
    else if (hasFunds(command.account)) this.add(command.account, -command.cents);
    this.versions.push(index);
    this.states.push(new Map(balances));
  }

  checkResponse(index: Index, command: Command, answer: BankResponse): string | null {
    const version = this.versions.indexOf(index);
    const expect = (account: string, cents: number) => {
      const balance = this.balanceIn(version, account);
      return balance === cents
        ? null
        : `the response reports ${cents} for ${account}, but the balance is ${balance}`;
    };
    if (answer.kind === "balance") return expect(answer.account, answer.balanceCents);
    if (answer.kind === "transferred") {
      return expect(answer.from, answer.fromCents) ?? expect(answer.to, answer.toCents);
    }
    if (answer.kind !== "refused") return `the response has the unexpected kind ${answer.kind}`;
    const account = command.op === "transfer" ? command.from : command.account;
    const balanceCents = this.balanceIn(version, account);
    switch (answer.code) {
      case "insufficient_funds":
        return balanceCents !== null && balanceCents < command.cents
          ? null
          : "the command was refused for insufficient funds, although the account holds " +
            `${balanceCents} cents`;
      case "no_such_account":
        return this.balanceIn(version, answer.account ?? "") === null ? null : "the account exists";
      default:
        return `the command was refused with the unexpected code ${answer.code}`;
    }
  }

  isCorrectIn(version: number, { account }: Read, answer: BankResponse): boolean {
    return this.balanceIn(version, account) ===
      (answer.kind === "balance" ? answer.balanceCents : null);
  }

  /** Returns the balance of an account in a version, or null if the account does not exist. */
  private balanceIn(version: number, account: string): number | null {
    return this.states[version].get(account) ?? null;
  }

  private add(account: string, cents: number): void {
    this.balances.set(account, (this.balances.get(account) ?? 0) + cents);
  }
}
