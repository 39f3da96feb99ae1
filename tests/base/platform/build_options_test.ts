/** These tests check the flags of `compile.sh` and `deno task compile`, without building. */

import { assertEquals, assertThrows } from "@std/assert";
import { parseOptions, UsageError } from "../../../tools/build/options.ts";

Deno.test("an empty value selects a flag's default, in both spellings", () => {
  for (const flag of ["--target", "--form", "--output", "--modules"]) {
    assertEquals(parseOptions([`${flag}=`]), parseOptions([]));
    assertEquals(parseOptions([flag, ""]), parseOptions([]));
  }
});

Deno.test("the build ignores no argument", () => {
  for (const word of ["--", "-t", "--targets=", "x86_64-apple-darwin"]) {
    assertThrows(() => parseOptions([word, "--form", "compiled"]), UsageError, word);
  }
});

Deno.test("a comment that the shell passes on is explained", () => {
  assertThrows(() => parseOptions(["#", "builds"]), UsageError, "leave out # and the rest");
});

Deno.test("a flag takes its last value, and needs one", () => {
  const { output, hasTrial } = parseOptions(["--output", "a", "--no-trial", "--output=b=c"]);
  assertEquals([output, hasTrial], ["b=c", false]);
  for (const rest of [[], ["--no-trial"]]) {
    assertThrows(() => parseOptions(["--output", ...rest]), Error, "--output needs a value");
  }
});
