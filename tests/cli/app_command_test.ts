/** These tests check the code that `trilog atm` and `trilog kv` share. */

import { assertEquals } from "@std/assert";
import {
  AppCommand,
  type AppContext,
  timeoutAfterStartup,
} from "../../lib/cli/apps/app_command.ts";

Deno.test("a slow process start is subtracted from a command's timeout", () => {
  assertEquals(timeoutAfterStartup(5_000, 200), 5_000, "a usual start takes none");
  assertEquals(timeoutAfterStartup(5_000, 1_500), 4_000);
  assertEquals(timeoutAfterStartup(2_000, 3_000), -500, "there is no time for an attempt");
});

Deno.test("the default timeout outlasts a failover, and a given one is kept", () => {
  const timeoutOf = (electionTimeout: number, rawFlags = {}, leaseMs = 0) => {
    const context = { flags: { timeout: 5_000, electionTimeout }, rawFlags, words: [] };
    return new AppCommand("kv").timeoutOf(context as unknown as AppContext, leaseMs);
  };
  assertEquals(timeoutOf(300), 5_000);
  assertEquals(timeoutOf(5_000), 17_000);
  assertEquals(timeoutOf(300, {}, 5_000), 17_000);
  assertEquals(timeoutOf(5_000, { timeout: "5s" }), 5_000);
});
