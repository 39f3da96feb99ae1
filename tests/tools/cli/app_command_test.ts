/** What `trilog atm` and `trilog kv` have in common. */

import { assertEquals } from "@std/assert";
import { timeAfterStart } from "../../../lib/tools/applications/app_command.ts";

Deno.test("a late start of the process takes its time off that for the answer", () => {
  assertEquals(timeAfterStart(5_000, 200), 5_000, "a usual start takes none");
  assertEquals(timeAfterStart(5_000, 1_500), 4_000);
  assertEquals(timeAfterStart(2_000, 3_000), -500, "there is no time for an attempt");
});
