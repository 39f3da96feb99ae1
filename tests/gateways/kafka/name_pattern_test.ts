/** These tests check the linear-time matcher for topic patterns. */

import { assertEquals, assertThrows } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { KafkaRefusal } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { NamePattern } from "../../../lib/gateways/kafka/groups/name_pattern.ts";

Deno.test("patterns match whole names, in the syntax of RE2", () => {
  const names = ["logs", "logs.eu-1", "Logs_22", "orders"];
  const cases: Readonly<Record<string, readonly string[]>> = {
    "log": [],
    "logs.*": ["logs", "logs.eu-1"],
    "(^logs$)|(^ord.*)": ["logs", "orders"],
    "(?i)logs.+": ["logs.eu-1", "Logs_22"],
    "(?i:l)ogs_\\d{2}": ["Logs_22"],
    "(?P<kind>[[:lower:]]+)": ["logs", "orders"],
    "\\Qlogs.\\E[^.]+?\\z": ["logs.eu-1"],
    "\\pL{5,}": ["orders"],
    ".*\\beu\\b.*": ["logs.eu-1"],
  };
  for (const [text, expected] of Object.entries(cases)) {
    const pattern = new NamePattern(text);
    assertEquals(names.filter((name) => pattern.matches(name)), expected, text);
  }
});

Deno.test("patterns match the same names as JavaScript's RegExp", () => {
  const random = new Prng(1);
  const pick = (some: readonly string[]) => some[random.below(some.length)];
  const made = (depth: number): string =>
    Array.from({ length: 1 + random.below(3) }, () => {
      const isGroup = depth > 0 && random.below(3) === 0;
      const part = isGroup ? `(${made(depth - 1)}|${made(0)})` : pick(["a", "b", ".", "[^a]"]);
      return part + pick(["", "", "*", "+", "?", "{2}", "{0,2}", "{1,}"]);
    }).join("");
  for (let round = 0; round < 200; round += 1) {
    const text = made(1);
    const [ours, theirs] = [new NamePattern(text), new RegExp(`^(?:${text})$`)];
    for (let length = 0; length < 7; length += 1) {
      const name = Array.from({ length }, () => pick(["a", "b", "c"])).join("");
      assertEquals(ours.matches(name), theirs.test(name), `${text} on ${name}`);
    }
  }
});

Deno.test("invalid RE2 syntax is refused, and no pattern takes long to match", () => {
  const tooLarge = ["((a{1000}){1000}){1000}", "(".repeat(5_000), `[${"[:word:]".repeat(100)}`];
  for (const text of ["(a", "a)", "*a", "a**", "[a", "(?=a)", "(a)\\1", "a{2,1}", ...tooLarge]) {
    assertThrows(
      () => new NamePattern(text),
      KafkaRefusal,
      "Cannot use the regular expression",
      text,
    );
  }
  assertEquals(new NamePattern("((.*)*)*x").matches("a".repeat(249)), false);
});
