/** These tests check the parsing and formatting of amounts. */

import { assertEquals } from "@std/assert";
import { throwsWith } from "../../support/refusals.ts";
import { limits } from "../../../lib/base/limits.ts";
import { formatCents, isAmount, parseAmount } from "../../../lib/apps/bank/amounts.ts";

const ACCEPTED: readonly (readonly [string, number])[] = [
  ["1", 100],
  ["0.01", 1],
  ["0.1", 10],
  ["00.10", 10],
  ["007", 700],
  ["12.5", 1250],
  ["12.50", 1250],
  ["100", 10_000],
  ["0.29", 29],
  ["1.15", 115],
  ["8.41", 841],
  ["4503599627370.49", 450_359_962_737_049],
  ["89999999999999.99", limits.balanceCents - 1],
  ["90000000000000", limits.balanceCents],
  ["90000000000000.00", limits.balanceCents],
  [`${"0".repeat(200)}1`, 100],
];

for (const [text, cents] of ACCEPTED) {
  Deno.test(`the amount ${text.slice(-30)} is ${cents} cents`, () => {
    assertEquals(parseAmount(text), cents);
  });
}

const TOO_HIGH = "must not be above 90000000000000.00";
const refused = (why: string, ...texts: string[]) => texts.map((text) => [text, why]);

const REFUSED = [
  // Signs, other notations of numbers, and separators.
  ...refused("must be a number", "-5", "+5", "--5", "-0", "1e3", "NaN", "Infinity", "0x10"),
  ...refused("must be a number", "1_000", "1,000", "1,5", "5.", ".5", ".", "1.2.3"),
  // Whitespace, other characters, and non-ASCII digits.
  ...refused("must be a number", "", " ", "5 ", " 5", "5\n", "5\0"),
  ...refused("must be a number", "5x", "x5", "$5", "1\u20ac", "\u0663", "\uff15"),
  ...refused("at most two decimal places", "1.234"),
  ...refused("must be above zero", "0", "0.0", "000.00"),
  ...refused(TOO_HIGH, "99999999999999999999", "90000000000000.01", "9".repeat(400)),
];

for (const [text, why] of REFUSED) {
  Deno.test(`the amount ${JSON.stringify(text.slice(0, 30))} is refused: ${why}`, () => {
    const error = throwsWith("invalid_amount", () => parseAmount(text), why);
    assertEquals(/\p{C}/u.test(error.message), false, "the message has no control character");
  });
}

Deno.test("cents are formatted with two decimal places and no separators", () => {
  assertEquals(formatCents(0), "0.00");
  assertEquals(formatCents(1), "0.01");
  assertEquals(formatCents(99), "0.99");
  assertEquals(formatCents(100), "1.00");
  assertEquals(formatCents(123_456), "1234.56");
  assertEquals(formatCents(limits.balanceCents), "90000000000000.00");
  assertEquals(formatCents(2n ** 70n), "11805916207174113034.24");
});

Deno.test("parsing a formatted amount gives the same cents", () => {
  for (let cents = 1; cents <= 9_999; cents += 1) {
    assertEquals(parseAmount(formatCents(cents)), cents);
  }
  for (let cents = 1; cents <= limits.balanceCents; cents = cents * 7 + 3) {
    assertEquals(parseAmount(formatCents(cents)), cents);
  }
});

Deno.test("an amount is a whole number of cents from 1 to the limit", () => {
  for (const cents of [1, 100, limits.balanceCents]) assertEquals(isAmount(cents), true);
  for (const cents of [0, -0, -1, 0.5, 1.5, NaN, Infinity, limits.balanceCents + 1, 2 ** 60]) {
    assertEquals(isAmount(cents), false, String(cents));
  }
});
