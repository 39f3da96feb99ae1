/**
 * This module records the calls that servers handle during a scenario, and delivers them again after
 * it. That covers the methods which have no case of their own.
 */

import { assertEquals } from "@std/assert";
import { pack, unpack } from "../../../../lib/base/encoding/msgpack.ts";
import { ReceivedRequest, UNIDENTIFIED } from "../../../../lib/base/requests/received_request.ts";
import { type Call, RpcServer } from "../../../../lib/consensus/net/rpc.ts";
import { World } from "../../../support/backup_world.ts";
import { textOfView } from "./conditions.ts";
import { observe, runScenario } from "./scenario.ts";
import { Stage } from "./stage.ts";

const COPIES_PER_METHOD = 24;

/** The copy's caller still waits, so only the method's own protection can stop it. */
function renewed(call: Call): Call {
  const received = new ReceivedRequest(call.received.stalls, UNIDENTIFIED, () => false);
  const fields = {
    received,
    deadlineMs: 1_000,
    isAborted: false,
    signal: new AbortController().signal,
  };
  return Object.create(call, Object.getOwnPropertyDescriptors(fields));
}

/** Returns the failures, which include each method that the scenario has not called with success. */
export async function failuresOfReplay(methods: readonly string[], seed: number) {
  const copies = new Map(methods.map((name) => [name, [] as (() => unknown)[]]));
  const { handler: handlerOf } = RpcServer.prototype;
  RpcServer.prototype.handler = function (method, principal) {
    const handler = handlerOf.call(this, method, principal);
    const kept = copies.get(method);
    if (kept === undefined || kept.length >= COPIES_PER_METHOD) return handler;
    return async (params, call) => {
      const bytes = pack(params).slice();
      const response = await handler(params, call);
      kept.push(() => handler(unpack(bytes), renewed(call)));
      return response;
    };
  };
  let world: World;
  let stage: Stage;
  try {
    world = await World.start(seed, { hasOracles: false, retentionEveryMs: 5_000 });
    stage = new Stage(world.cluster);
    await runScenario(world, stage);
  } finally {
    RpcServer.prototype.handler = handlerOf;
  }
  const failures: string[] = [];
  const view = async () => textOfView(await world.settle(observe(stage)));
  let before = await view();
  for (const [method, kept] of copies) {
    if (kept.length === 0) {
      failures.push(`${method} has no case, and the scenario does not call it`);
    }
    void Promise.allSettled(kept.toReversed().map((copy) => Promise.try(copy)));
    await world.cluster.run(200);
    const after = await view();
    await Promise.try(() => assertEquals(after, before)).catch(({ message }) =>
      failures.push(`${method}: ${message}`)
    );
    before = after;
  }
  return failures;
}
