/** What the bank refuses: at the terminal before it is sent, and in the machine. */

import { nullable, text, whole } from "../../base/codec.ts";
import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { isValidName, limits } from "../../base/limits.ts";
import type { Packable } from "../../base/msgpack.ts";
import { visible } from "../../base/visible.ts";
import { errorCode, type FieldsOf, Form } from "../replicated_app/variants.ts";
import { formatCents, isAmount } from "./amounts.ts";

/**
 * Nothing moved. `account` is the one that is the reason and `balanceCents` what it holds, where
 * the code is about one.
 */
export const refused = new Form(0, {
  code: errorCode,
  account: nullable(text),
  balanceCents: nullable(whole),
});

export function refuse(
  code: ErrorCode,
  account: string | null = null,
  balanceCents: number | null = null,
): Packable {
  return refused.encode({ code, account, balanceCents });
}

/** What is wrong with a movement whatever the bank holds, or null. */
export function faultOf(cents: number, account: string, other?: string): Packable | null {
  if (!isValidName(account) || (other !== undefined && !isValidName(other))) {
    return refuse("invalid_account");
  }
  if (account === other) return refuse("same_account", account);
  return isAmount(cents) ? null : refuse("invalid_amount");
}

/** The account name that was typed; throws `invalid_account`. */
export function accountName(typed: string): string {
  if (isValidName(typed)) return typed;
  throw new TrilogError(
    "invalid_account",
    `Cannot use account name ${visible(typed)}: a name is 1 to ${limits.nameCharacters} of ` +
      "a-z A-Z 0-9 . _ - and not . or ..",
  );
}

/** Why the bank refused, to follow "Cannot deposit 1.00 to alice:". */
export function reasonOf(
  { code, account, balanceCents }: FieldsOf<typeof refused["fields"]>,
): string {
  const balance = formatCents(balanceCents ?? 0);
  const most = formatCents(limits.balanceCents);
  const reasons: Partial<Record<ErrorCode, string>> = {
    insufficient_funds: `${account} has ${balance}`,
    no_such_account: `there is no account ${account}`,
    balance_limit: `${account} has ${balance}, and no balance goes above ${most}`,
    storage_full: "the bank's state is full: it takes no new accounts and no movements",
    same_account: `both are ${account}`,
    invalid_account: "the bank does not take that account name",
    invalid_amount: "the bank does not take that amount",
    invalid_argument: "its request id was used for another command",
    unsupported_version: "the node does not know that command: it is of another version, or no ATM",
  };
  return reasons[code] ?? `the bank refused it (${code})`;
}
