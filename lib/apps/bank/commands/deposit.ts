/** This module declares the `deposit ACCOUNT AMOUNT` command. */

import { text } from "../../../base/encoding/codec.ts";
import { limits } from "../../../base/limits.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import { change, type ParsedArgs } from "../../replicated_app/command.ts";
import { anyNumber } from "../../../base/encoding/variants.ts";
import { formatCents, parseAmount } from "../amounts.ts";
import type { Bank } from "../bank.ts";
import { accountName, refuse, validationRefusal } from "../refusals.ts";
import { balanceOf, balanceResponse } from "./balance.ts";

interface AccountAndAmount {
  readonly account: string;
  readonly cents: number;
}

/** The parts of the declaration that `deposit` and `withdraw` share. */
export const accountAndAmount = {
  fields: { account: text, cents: anyNumber },
  read: ({ args: [account, amount] }: ParsedArgs): AccountAndAmount => {
    return { account: accountName(account), cents: parseAmount(amount) };
  },
  validate: ({ account, cents }: AccountAndAmount): Packable | null =>
    validationRefusal(cents, account),
  response: balanceResponse,
} as const;

export const deposit = change({
  ...accountAndAmount,
  number: 1,
  usage: "deposit ACCOUNT AMOUNT",
  summary: "deposit money, opening the account if necessary",
  text: ({ account, cents }) => `deposit ${formatCents(cents)} to ${account}`,
  apply(bank: Bank, { account: name, cents }, context) {
    const existing = bank.account(name);
    if (existing !== undefined && existing.balanceCents > limits.balanceCents - cents) {
      return refuse("balance_limit", name, existing.balanceCents);
    }
    if (!bank.hasCapacity(existing ?? name)) return refuse("storage_full", name);
    const account = existing ?? bank.open(name);
    bank.move(account, "deposit", cents, context);
    return balanceOf(account);
  },
});
