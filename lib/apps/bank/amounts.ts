/**
 * This module converts between decimal amounts such as `12.34` and the integer cents that the bank
 * stores.
 */

import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { visible } from "../../base/text/visible.ts";

const AMOUNT = /^([0-9]+)(?:\.([0-9]{1,2}))?$/;

/** No amount within the limit has more digits than this before the decimal point. */
const WHOLE_DIGITS = 15;

/** Whether `cents` is a valid amount, which is an integer from 1 to `limits.balanceCents`. */
export function isAmount(cents: number): boolean {
  return Number.isSafeInteger(cents) && cents > 0 && cents <= limits.balanceCents;
}

/**
 * Converts a decimal amount with at most two decimal places to cents. Throws `invalid_amount` for
 * anything else, including signs, exponents, non-ASCII digits, zero and amounts above the limit.
 */
export function parseAmount(text: string): number {
  const parts = AMOUNT.exec(text);
  if (parts === null) {
    throw invalidAmount(
      text,
      "an amount must be a number with at most two decimal places, such as 12.50",
    );
  }
  const whole = parts[1].replace(/^0+/, "");
  const cents = whole.length > WHOLE_DIGITS
    ? Infinity
    : Number(whole) * 100 + Number((parts[2] ?? "").padEnd(2, "0"));
  if (cents === 0) throw invalidAmount(text, "an amount must be above zero");
  if (cents > limits.balanceCents) {
    throw invalidAmount(text, `an amount must not be above ${formatCents(limits.balanceCents)}`);
  }
  return cents;
}

/**
 * Formats non-negative cents with two decimal places and no separators, so 1234 becomes `12.34`.
 */
export function formatCents(cents: number | bigint): string {
  const digits = String(cents).padStart(3, "0");
  return `${digits.slice(0, -2)}.${digits.slice(-2)}`;
}

function invalidAmount(text: string, reason: string): TrilogError {
  return new TrilogError("invalid_amount", `Cannot use amount ${visible(text)}: ${reason}`);
}
