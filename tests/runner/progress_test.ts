/** These tests check which steps a repeated nightly run may omit. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { temporaryDirectory } from "../support/surroundings.ts";
import { isResumable, Progress, stepKey } from "./progress.ts";

Deno.test("a run resumes the next morning, but the next night's run starts anew", () => {
  const started = "2030-01-01T22:00:05Z";
  assertEquals(isResumable(started, Date.parse("2030-01-02T09:00:00Z")), true);
  assertEquals(isResumable(started, Date.parse("2030-01-02T22:00:01Z")), false);
  assertEquals(isResumable(undefined, 0), false);
});

Deno.test("a step that has passed with one seed is not omitted for another", () => {
  const path = join(temporaryDirectory(), "steps.txt");
  new Progress(path).record(stepKey("fuzz", 5), "passed");
  const results = [5, 6, undefined].map((seed) =>
    new Progress(path).resultOf(stepKey("fuzz", seed))
  );
  assertEquals(results, ["passed", undefined, undefined]);
});
