/** A client with the default addresses sends no request to an unrelated server at a later one. */

import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { DEFAULT_BOOTSTRAP } from "../../lib/base/default_bootstrap.ts";
import type { Packable } from "../../lib/base/encoding/msgpack.ts";
import { errorFromWire, TrilogError } from "../../lib/base/errors.ts";
import { Prng } from "../../lib/base/prng.ts";
import { sleep } from "../../lib/base/time/clock.ts";
import { Fallbacks } from "../../lib/client/connection/fallbacks.ts";
import { Managers } from "../../lib/client/connection/managers.ts";
import { deleteTopicMethod, metadataMethod } from "../../lib/protocol/mod.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { NO_METADATA } from "./topic_metadata.ts";

const DEFAULTS = DEFAULT_BOOTSTRAP.split(",");
const [FIRST, SECOND] = DEFAULTS;

/** The number of managers that a server knows, or how it fails. Other addresses refuse connections. */
type Server = number | "slow" | "unauthorized" | "wrong_cluster" | "unavailable";

function worldOf(servers: Record<string, Server>, bootstrap = DEFAULTS) {
  const clock = new VirtualClock();
  const deletedAt: string[] = [];
  const call = async (address: string, method: string): Promise<Packable> => {
    const server = servers[address];
    if (server === undefined) throw new TrilogError("unavailable", "Cannot reach it: refused");
    if (server === "slow") await sleep(clock, 2_000);
    else if (typeof server === "string") {
      throw errorFromWire([server, `Cannot connect: ${server}`, server === "unavailable", null]);
    }
    if (method === deleteTopicMethod.name) {
      deletedAt.push(address);
      return deleteTopicMethod.answer.encode({ version: 1 });
    }
    const managers = DEFAULTS.slice(0, Number(server))
      .map((address, at) => ({
        id: `m${at}`,
        replicaId: `r${at}`,
        address,
        rack: "",
        leader: false,
      }));
    return metadataMethod.answer.encode({ ...NO_METADATA, managers });
  };
  const managers = new Managers(
    { call },
    clock,
    new Prng(1),
    bootstrap,
    null,
    new Fallbacks(bootstrap),
  );
  const change = () =>
    clock.settle(managers.request(deleteTopicMethod, { requestId: "r", name: "t" }, 5_000), 20_000);
  return { deletedAt, managers, change };
}

Deno.test("while the first server is down, a request fails and says how to choose a server", async () => {
  for (const other of [1, "unauthorized", "wrong_cluster"] as const) {
    const { change, deletedAt, managers } = worldOf({ [SECOND]: other });
    const error = await assertRejects(change, TrilogError, "TRILOG_BOOTSTRAP");
    assertStringIncludes(error.message, `The server at ${SECOND} was not used`);
    assertEquals([error.code, deletedAt, managers.loss.foreign], ["unavailable", [], []]);
  }
});

Deno.test("the first server's refusal is reported, although the other default addresses are silent", async () => {
  const { change } = worldOf({ [FIRST]: "unavailable" });
  const { message } = await assertRejects(change, TrilogError, ": unavailable; ");
  assertEquals(message.includes("quorum"), false);
});

Deno.test("a slow first server keeps its request", async () => {
  const { change, deletedAt } = worldOf({ [FIRST]: "slow", [SECOND]: 1 });
  await change();
  assertEquals(deletedAt, [FIRST]);
});

Deno.test("one of three managers, or a server that the user has named, is used", async () => {
  for (const world of [worldOf({ [SECOND]: 3 }), worldOf({ [SECOND]: 1 }, [FIRST, SECOND])]) {
    await world.change();
    assertEquals(world.deletedAt, [SECOND]);
  }
});

Deno.test("a manager that has known no peers is asked again", async () => {
  const servers = { [SECOND]: 1 };
  const { change, deletedAt } = worldOf(servers);
  await assertRejects(change, TrilogError);
  servers[SECOND] = 3;
  await change();
  assertEquals(deletedAt, [SECOND]);
});
