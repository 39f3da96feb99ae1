/** This module declares the `withdraw ACCOUNT AMOUNT` command. */

import { change } from "../../replicated_app/command.ts";
import { formatCents } from "../amounts.ts";
import type { Bank } from "../bank.ts";
import { refuse } from "../refusals.ts";
import { balanceOf } from "./balance.ts";
import { accountAndAmount } from "./deposit.ts";

export const withdraw = change({
  ...accountAndAmount,
  number: 2,
  usage: "withdraw ACCOUNT AMOUNT",
  summary: "withdraw money",
  text: ({ account, cents }) => `withdraw ${formatCents(cents)} from ${account}`,
  apply(bank: Bank, { account: name, cents }, context) {
    const account = bank.account(name);
    if (account === undefined) return refuse("no_such_account", name);
    const { balanceCents } = account;
    if (balanceCents < cents) return refuse("insufficient_funds", name, balanceCents);
    if (!bank.hasCapacity(account)) return refuse("storage_full", name);
    bank.move(account, "withdraw", cents, context);
    return balanceOf(account);
  },
});
