/** This test checks how the grader finds submissions. */

import { assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { submissionsIn } from "../../../lib/course/grade/submissions.ts";

Deno.test("a file in place of a folder is refused with the command that grades it", () => {
  assertThrows(() => submissionsIn(import.meta.filename!), TrilogError, "`trilog grade .`");
});
