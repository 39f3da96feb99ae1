/** A partition raises its feature level only before a write. This test makes an outcome that write. */

import { assertEquals } from "@std/assert";
import { RestWorld } from "../../gateways/http/rest_world.ts";

Deno.test("a coordinator stores a refusal although it has written nothing yet", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    const remove = () =>
      world.ask("DELETE /groups/g", {}, { headers: { "trilog-request-id": "r" } });
    assertEquals((await remove()).code, "no_such_group");
    await world.ok("PUT /groups/g", { topics: ["mail"] });
    assertEquals((await remove()).code, "no_such_group");
  }));
