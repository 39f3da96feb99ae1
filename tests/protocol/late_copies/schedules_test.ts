/** These tests check the answer to a repeated deletion of a schedule. */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { RestWorld } from "../../gateways/http/rest_world.ts";

const PATH = "/topics/mail/schedules/s";
const remove = (world: RestWorld, id?: string) =>
  world.ask(`DELETE ${PATH}`, {}, { headers: { "trilog-request-id": id } });

function failOnce(client, name: string, code): void {
  let count = 0;
  client.interceptLeaderRequests((send) => (route, method, ...rest) =>
    method.name === name && count++ === 0
      ? Promise.reject(new TrilogError(code, "Cannot send: it has failed"))
      : send(route, method, ...rest)
  );
}

Deno.test("a schedule counts as deleted although the first gateway has stored no response", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    await world.ok(`PUT ${PATH}`, { cron: "@yearly" });
    failOnce(world.api.client, "groups.store_outcome", "invalid_argument");
    assertEquals((await remove(world, "a")).code, "outcome_unknown");
    assertEquals((await remove(world, "a")).http, 200);
    assertEquals([(await remove(world, "b")).final, (await remove(world)).final], [
      true,
      undefined,
    ]);
  }));
