/**
 * Clients of the first release at a node of the bank or the store. They send one command or question
 * in a call, and know fewer fields of its status and of a change of members.
 */

import { binary, flag, record } from "../../base/codec.ts";
import { pack, type Packable } from "../../base/msgpack.ts";
import type { Handler, RpcServer } from "../net/rpc.ts";
import type { Node } from "./node.ts";
import { deadline, MEMBER_METHOD, STATUS_METHOD } from "./protocol.ts";
import { answerOf } from "./turn_batches.ts";

const commandCodec = record({ command: binary, deadlineMs: deadline });
const queryCodec = record({ question: binary, stale: flag, deadlineMs: deadline });
/** Where the present form of a change of members has the member that is replaced. */
const REPLACES_AT = 3;
/** Fields of a status in the first release. */
const STATUS_FIELDS = 12;

/** `others`: methods whose answers were packed once more. */
export function serveFirstClients(
  { process: { rpc }, service }: Node,
  ...others: readonly string[]
): void {
  rpc.handle("group.command", async (params) => {
    const { command, deadlineMs } = commandCodec.decode(params, "command");
    return pack(answerOf(await service.commands([command], deadlineMs)));
  });
  rpc.handle("group.query", async (params) => {
    const { question, stale, deadlineMs } = queryCodec.decode(params, "question");
    return pack(answerOf(await service.queries([question], stale, deadlineMs)));
  });
  adapt(rpc, STATUS_METHOD, same, (status) => (status as Packable[]).slice(0, STATUS_FIELDS));
  adapt(rpc, MEMBER_METHOD, (change) => (change as Packable[]).toSpliced(REPLACES_AT, 0, null));
  for (const method of others) adapt(rpc, method, same, pack);
}

const same = (packed: Packable) => packed;

/** Changes the requests and answers of a method for clients of the first release alone. */
function adapt(
  rpc: RpcServer,
  method: string,
  request: (packed: Packable) => Packable,
  answer: (packed: Packable) => Packable = same,
): void {
  const handler = rpc.handler(method, { kind: "peer" });
  const adapted: Handler = async (params, call) => answer(await handler(request(params), call));
  rpc.handle(method, (params, call) => {
    return call.caller.isOfFirstRelease ? adapted(params, call) : handler(params, call);
  });
}
