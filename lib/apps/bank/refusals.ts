/**
 * This module validates bank commands, both in the terminal and in the state machine, and explains
 * refusals.
 */

import { nullable, text, whole } from "../../base/encoding/codec.ts";
import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { isValidName, limits } from "../../base/limits.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { visible } from "../../base/text/visible.ts";
import { errorCode, type FieldsOf, Form } from "../../base/encoding/variants.ts";
import { formatCents, isAmount } from "./amounts.ts";

/**
 * The response to a refused command, which moved no money. If the code concerns an account,
 * `account` names it and `balanceCents` is its balance.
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

/**
 * Returns the refusal for a deposit, withdrawal or transfer that is invalid regardless of the
 * bank's state. Returns null if the command is valid.
 */
export function validationRefusal(cents: number, account: string, other?: string): Packable | null {
  if (!isValidName(account) || (other !== undefined && !isValidName(other))) {
    return refuse("invalid_account");
  }
  if (account === other) return refuse("same_account", account);
  return isAmount(cents) ? null : refuse("invalid_amount");
}

/** Returns the account name that the user typed. Throws `invalid_account` if it is invalid. */
export function accountName(typed: string): string {
  if (isValidName(typed)) return typed;
  throw new TrilogError(
    "invalid_account",
    `Cannot use account name ${visible(typed)}: a name is 1 to ${limits.nameCharacters} of ` +
      "a-z A-Z 0-9 . _ - and not . or ..",
  );
}

/**
 * Returns the reason for a refusal, worded to follow a prefix such as "Cannot deposit 1.00 to
 * alice:".
 */
export function reasonOf(
  { code, account, balanceCents }: FieldsOf<typeof refused["fields"]>,
): string {
  const balance = formatCents(balanceCents ?? 0);
  const maxBalance = formatCents(limits.balanceCents);
  const reasons: Partial<Record<ErrorCode, string>> = {
    insufficient_funds: `${account} has ${balance}`,
    no_such_account: `there is no account ${account}. A deposit opens an account`,
    balance_limit: `${account} has ${balance}, and a balance cannot exceed ${maxBalance}`,
    storage_full: "the bank's state is full, so it accepts no new accounts or transactions",
    same_account: `both are ${account}`,
    invalid_account: "the account name is invalid",
    invalid_amount: "the amount is invalid",
    invalid_argument: "the request id was already used for another command",
    unsupported_version:
      "the node does not know that command; it runs another version or is not an ATM node",
  };
  return reasons[code] ?? `the bank refused the request (${code})`;
}
