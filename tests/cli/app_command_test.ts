/** These tests check the code that `trilog atm` and `trilog kv` share. */

import { assertEquals } from "@std/assert";
import { timeoutAfterStartup } from "../../lib/cli/apps/app_command.ts";

Deno.test("a slow process start is subtracted from a command's timeout", () => {
  assertEquals(timeoutAfterStartup(5_000, 200), 5_000, "a usual start takes none");
  assertEquals(timeoutAfterStartup(5_000, 1_500), 4_000);
  assertEquals(timeoutAfterStartup(2_000, 3_000), -500, "there is no time for an attempt");
});
