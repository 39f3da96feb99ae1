/** This module generates JSON texts with the parts that tend to change on their way, and compares them. */

import type { Prng } from "../../lib/base/prng.ts";

const KEYS = ["907", "15", "0", "-1", "4294967295", "a", "", "é", "__proto__", "toJSON", 'a":\\'];
const STRINGS = ["", "1", "null", "ä😀\n\u0000\u2028", '\\"', "\\", "[{,:}] ", "12345678901234567"];
const NUMBERS = [
  ...["0", "-7", "1.0", "-0.0", "0.1", "2.50", "1e-7", "5e-324", "1E3", "1e21", "-1.5e+16"],
  ...["1.7976931348623157e308", "9007199254740991", "9007199254740992", "-9007199254740993"],
  ...["18446744073709551615", `1${"0".repeat(30)}1`],
];

/** Returns a text with arbitrary whitespace and escapes. `extra` holds further strings to choose. */
export function generatedJson(random: Prng, extra: readonly string[] = [], depth = 0): string {
  const space = () => random.pick(["", "", " ", "\n\t"]);
  const part = () => space() + generatedJson(random, extra, depth + 1) + space();
  const quoted = (text: string) =>
    JSON.stringify(text).replaceAll(
      /[äé]/g,
      (letter) => random.chance(0.5) ? letter : `\\u00${letter.charCodeAt(0).toString(16)}`,
    );
  if (random.chance([0.85, 0.5, 0.2, 0][depth])) {
    const keys = random.shuffled(KEYS).slice(0, random.below(6));
    return random.chance(0.3)
      ? `[${keys.map(part).join(",")}${space()}]`
      : `{${keys.map((key) => `${quoted(key)}${space()}:${part()}`).join(",")}${space()}}`;
  }
  return random.pick([
    () => random.pick(NUMBERS),
    () => random.pick(NUMBERS),
    () => `${BigInt(random.nextUint32()) << 32n | BigInt(random.nextUint32())}`,
    () => `${random.next()}`,
    () => quoted(random.pick(extra.length > 0 ? extra : STRINGS)),
    () => random.pick(["null", "true", "false"]),
  ])();
}

/** What must be kept in addition to the content. JavaScript's own values can keep neither. */
export interface Fidelity {
  readonly keepsOrder: boolean;
  /** Whether `1.0` differs from `1`. */
  readonly keepsFloats: boolean;
}

/** Returns a form of a text that `assertEquals` can compare. It uses none of the product's code. */
export function comparable(text: string, { keepsOrder, keepsFloats }: Fidelity): unknown {
  const prefixed = text.replace(
    /"((?:[^"\\]|\\.)*)"(\s*:)?/g,
    (all, key, colon) => colon ? `"_${key}":` : all,
  );
  return JSON.parse(prefixed, (_, value, { source } = {}) => {
    if (typeof value === "number") {
      const isFloat = /[.eE]/.test(source);
      if (isFloat && (keepsFloats || !Number.isInteger(value))) return value;
      if (!isFloat) return BigInt(source);
      const [digits, exponent] = value.toExponential().split("e");
      const decimals = digits.split(".")[1]?.length ?? 0;
      return BigInt(digits.replace(".", "")) * 10n ** BigInt(Number(exponent) - decimals);
    }
    const isObject = typeof value === "object" && value !== null && !Array.isArray(value);
    return isObject && keepsOrder ? { entries: Object.entries(value) } : value;
  });
}
