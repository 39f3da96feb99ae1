/**
 * This module declares the `balance ACCOUNT` query and its response, which `deposit` and `withdraw`
 * also use.
 */

import { text, whole } from "../../../base/encoding/codec.ts";
import { isValidName } from "../../../base/limits.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import { query, ResponseForm } from "../../replicated_app/command.ts";
import { formatCents } from "../amounts.ts";
import type { Account, Bank } from "../bank.ts";
import { accountName, refuse } from "../refusals.ts";

export const balanceResponse = new ResponseForm(1, { account: text, balanceCents: whole }, {
  lines: ({ account, balanceCents }) => [`${account} ${formatCents(balanceCents)}`],
  json: ({ account, balanceCents }) => ({ account, balance: formatCents(balanceCents) }),
});

export function balanceOf({ name, balanceCents }: Account): Packable {
  return balanceResponse.encode({ account: name, balanceCents });
}

export const balance = query({
  number: 1,
  fields: { account: text },
  usage: "balance ACCOUNT",
  summary: "show the current balance, which is the same on every ATM",
  read: ({ args: [account] }) => ({ account: accountName(account) }),
  text: ({ account }) => `read the balance of ${account}`,
  apply(bank: Bank, { account }) {
    if (!isValidName(account)) return refuse("invalid_account");
    const found = bank.account(account);
    return found === undefined ? refuse("no_such_account", account) : balanceOf(found);
  },
  response: balanceResponse,
});
