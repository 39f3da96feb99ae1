/** These tests check the differences that are computed between two dashboard states. */

import { assertEquals } from "@std/assert";
import type { Json } from "../../../lib/gateways/http/message.ts";
import { ChangeTracker } from "../../../lib/monitor/dashboard/changes.ts";

const picture = (values: Record<string, Json>) => new Map(Object.entries(values));

Deno.test("changes carry what is new, different or gone, and nothing else", () => {
  const changing = new ChangeTracker();
  const first = { "server/b1": { state: "alive" }, "server/b2": { state: "alive" } };
  assertEquals(changing.diff(picture(first)), { set: first, gone: [] });
  assertEquals(changing.diff(picture(first)), null);
  assertEquals(changing.diff(picture({ "server/b1": { state: "dead" } })), {
    set: { "server/b1": { state: "dead" } },
    gone: ["server/b2"],
  });
});
