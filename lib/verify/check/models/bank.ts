/**
 * PURE. This module models a bank. The key of an operation is the account. `deposit AMOUNT` opens
 * the account if necessary, `withdraw AMOUNT` takes money out, and `balance` returns the balance.
 * `transfer {from, to, amount}` requires both accounts to exist, and `accounts` returns all
 * balances by account. A deposit or withdrawal may return `{balance}`, and a transfer
 * `{fromBalance, toBalance}`, which are the resulting balances. Other responses are not compared.
 *
 * Amounts are whole cents, or text with at most two decimal places ("100.00"). The refusals
 * `insufficient_funds`, `no_such_account` and `balance_limit` depend on the balances and are
 * checked. Any other failure only means that no money moved.
 *
 * Transfers link the accounts, so the whole bank is one object.
 */

import { limits } from "../../../base/limits.ts";
import type { Operation } from "../history.ts";
import { canonicalText, isObject, type Value } from "../../../apps/history/values.ts";
import * as model from "./model.ts";

/** The balance of each account in cents. An account that was never opened has no entry. */
type Balances = ReadonlyMap<string, number>;

export const bankModel: model.Model<Balances> = {
  name: "bank",
  initial: new Map(),
  partOf: () => "",
  actionOf,
  textOf: (balances) => canonicalText(Object.fromEntries(balances)),
  describe: (balances) => model.shortened(canonicalText(Object.fromEntries(balances)), 120),
};

/**
 * A movement of money, with the resulting balances that the response reported. A balance is null if
 * it was not reported.
 */
interface Movement {
  readonly from: string | null;
  readonly to: string | null;
  readonly cents: number;
  /** Whether the movement opens the target account, as a deposit does. */
  readonly opensAccount: boolean;
  readonly fromAfter: number | null;
  readonly toAfter: number | null;
}

function actionOf(operation: Operation): model.Action<Balances> | null {
  switch (operation.f) {
    case "balance":
      return balanceAction(operation);
    case "accounts":
      return accountsAction(operation);
    case "deposit":
    case "withdraw":
    case "transfer":
      return movementAction(operation, movementOf(operation));
    default:
      throw model.unknownFunction(
        operation,
        "bank",
        "deposit, withdraw, balance, transfer and accounts",
      );
  }
}

function balanceAction(operation: Operation): model.Action<Balances> | null {
  const account = accountOf(operation, operation.key);
  if (operation.outcome === "fail" && operation.error === "no_such_account") {
    return model.observation((balances) => !balances.has(account));
  }
  if (operation.outcome !== "ok") return null;
  const cents = amountOf(operation, operation.output);
  return model.observation((balances) => balances.get(account) === cents);
}

function accountsAction(operation: Operation): model.Action<Balances> | null {
  const { outcome, output } = operation;
  if (outcome !== "ok") return null;
  if (!isObject(output)) {
    throw model.invalidOperation(operation, "accounts must return the balances by account");
  }
  const reportedBalances = Object.entries(output)
    .map(([account, amount]) => [account, amountOf(operation, amount)] as const);
  return model.observation((balances) =>
    balances.size === reportedBalances.length &&
    reportedBalances.every(([account, cents]) => balances.get(account) === cents)
  );
}

function movementAction(operation: Operation, movement: Movement): model.Action<Balances> | null {
  if (operation.outcome !== "fail") {
    return model.change((balances) => applyMovement(balances, movement));
  }
  const { from, to, cents } = movement;
  switch (operation.error) {
    case "insufficient_funds":
      return model.observation((balances) =>
        from !== null && (balances.get(from) ?? Infinity) < cents &&
        (to === null || balances.has(to))
      );
    case "no_such_account":
      return model.observation((balances) => !accountsExist(balances, movement));
    case "balance_limit":
      return model.observation((balances) =>
        to !== null && (balances.get(to) ?? 0) + cents > limits.balanceCents
      );
    default:
      return null;
  }
}

function accountsExist(balances: Balances, { from, to, opensAccount }: Movement): boolean {
  return (from === null || balances.has(from)) && (to === null || opensAccount || balances.has(to));
}

/**
 * Returns the balances after a movement, or null if the movement would be refused or the reported
 * balances differ.
 */
function applyMovement(balances: Balances, movement: Movement): Balances | null {
  const { from, to, cents, fromAfter, toAfter } = movement;
  if (!accountsExist(balances, movement)) return null;
  const after = new Map(balances);
  if (from !== null) {
    const sourceBalance = balances.get(from)! - cents;
    if (sourceBalance < 0 || (fromAfter !== null && sourceBalance !== fromAfter)) return null;
    after.set(from, sourceBalance);
  }
  if (to !== null) {
    const targetBalance = (after.get(to) ?? 0) + cents;
    if (targetBalance > limits.balanceCents || (toAfter !== null && targetBalance !== toAfter)) {
      return null;
    }
    after.set(to, targetBalance);
  }
  return after;
}

function movementOf(operation: Operation): Movement {
  const { f, key, input, output } = operation;
  const response = isObject(output) ? output : {};
  if (f === "transfer") {
    if (!isObject(input)) {
      throw model.invalidOperation(operation, "a transfer takes {from, to, amount}");
    }
    return {
      from: accountOf(operation, input.from),
      to: accountOf(operation, input.to),
      cents: amountOf(operation, input.amount),
      opensAccount: false,
      fromAfter: amountOrNull(response.fromBalance),
      toAfter: amountOrNull(response.toBalance),
    };
  }
  const account = accountOf(operation, key);
  const cents = amountOf(operation, input);
  const balance = amountOrNull(response.balance);
  return f === "deposit"
    ? { from: null, to: account, cents, opensAccount: true, fromAfter: null, toAfter: balance }
    : { from: account, to: null, cents, opensAccount: false, fromAfter: balance, toAfter: null };
}

function accountOf(operation: Operation, value: Value | undefined): string {
  if (typeof value === "string" && value !== "") return value;
  if (typeof value === "number") return String(value);
  throw model.invalidOperation(operation, "it names no account");
}

function amountOf(operation: Operation, value: Value | undefined): number {
  const cents = amountOrNull(value);
  if (cents === null) {
    throw model.invalidOperation(operation, `${canonicalText(value ?? null)} is not an amount`);
  }
  return cents;
}

/** Converts a value such as 12300, "123.00" or "123" to cents. Returns null for any other value. */
function amountOrNull(value: Value | undefined): number | null {
  if (typeof value === "number") return Number.isSafeInteger(value) && value >= 0 ? value : null;
  const [, whole, fraction] = /^(\d{1,14})(?:\.(\d{1,2}))?$/.exec(String(value)) ?? [];
  if (typeof value !== "string" || whole === undefined) return null;
  return Number(whole) * 100 + Number((fraction ?? "").padEnd(2, "0"));
}
