/** These tests run the fuzzer briefly on every decoder, and check that it can find a hidden bug. */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { fuzz, inputOf, type Target } from "./fuzz.ts";
import { targets } from "./targets.ts";

Deno.test("every decoder of socket or file data returns a value or a refusal for 20,000 inputs", async () => {
  const names = Object.getOwnPropertyNames(Object.prototype);
  assertEquals(await fuzz(targets, 20_000, 1), []);
  assertEquals(Object.getOwnPropertyNames(Object.prototype), names, "nothing was planted");
});

Deno.test("the fuzzer finds a bug behind a decoder's third check and reports the input", async () => {
  const target: Target = {
    name: "stumbling",
    takes: "values",
    seeds: [[]],
    decode(value) {
      const refuse = (state: string) => new TrilogError("malformed", `Cannot decode: ${state}`);
      if (!Array.isArray(value) || value.length !== 2) throw refuse("length");
      if (typeof value[0] !== "string") throw refuse("text");
      if (value[1] === null) throw refuse("null");
      return value[1].length.toFixed();
    },
  };
  const [finding, ...others] = await fuzz([target], 5_000, 1);
  assertEquals([finding.target, others], ["stumbling", []]);
  const input = inputOf(finding) as [string, unknown];
  assertEquals([input.length, typeof input[0]], [2, "string"]);
});
