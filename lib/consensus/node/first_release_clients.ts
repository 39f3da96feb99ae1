/**
 * This module lets a node of the bank or the key-value store serve clients of the first release.
 * Those clients send one command or query per call, and know fewer fields of the status and of a
 * membership change.
 */

import { binary, flag, record } from "../../base/encoding/codec.ts";
import { pack, type Packable } from "../../base/encoding/msgpack.ts";
import type { Handler, RpcServer } from "../net/rpc.ts";
import type { Node } from "./node.ts";
import { MEMBER_METHOD, STATUS_METHOD, timeoutCodec } from "./protocol.ts";
import { responseOf } from "./turn_batches.ts";
import { READ } from "../../base/requests/effects.ts";
import { MACHINE_COMMAND } from "./method_effects.ts";

const commandCodec = record({ command: binary, deadlineMs: timeoutCodec });
const queryCodec = record({ query: binary, stale: flag, deadlineMs: timeoutCodec });
/** The position of the `replaces` field in the current format of a membership change. */
const REPLACES_AT = 3;
/** The number of status fields in the first release. */
const STATUS_FIELDS = 12;

/**
 * Registers the methods for clients of the first release. `packedMethods` lists further methods whose
 * responses those clients expect as MessagePack bytes, nested inside the response frame.
 */
export function serveFirstReleaseClients(
  { process: { rpc }, service }: Node,
  ...packedMethods: readonly string[]
): void {
  rpc.effects.set("group.command", MACHINE_COMMAND).set("group.query", READ);
  rpc.handle("group.command", async (params) => {
    const { command, deadlineMs } = commandCodec.decode(params, "command");
    return pack(responseOf(await service.commands([command], deadlineMs)));
  });
  rpc.handle("group.query", async (params) => {
    const { query, stale, deadlineMs } = queryCodec.decode(params, "question");
    return pack(responseOf(await service.queries([query], stale, deadlineMs)));
  });
  adapt(rpc, STATUS_METHOD, unchanged, (status) => (status as Packable[]).slice(0, STATUS_FIELDS));
  adapt(rpc, MEMBER_METHOD, (change) => (change as Packable[]).toSpliced(REPLACES_AT, 0, null));
  for (const method of packedMethods) adapt(rpc, method, unchanged, pack);
}

const unchanged = (packed: Packable) => packed;

/** Converts a method's requests and responses, only for clients of the first release. */
function adapt(
  rpc: RpcServer,
  method: string,
  request: (packed: Packable) => Packable,
  response: (packed: Packable) => Packable = unchanged,
): void {
  const handler = rpc.handler(method, { kind: "peer" });
  const adapted: Handler = async (params, call) => response(await handler(request(params), call));
  rpc.handle(method, (params, call) => {
    return call.caller.isOfFirstRelease ? adapted(params, call) : handler(params, call);
  });
}
