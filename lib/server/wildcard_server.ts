/**
 * This module handles a server that listens on a wildcard address and advertises none. Clients can
 * reach it, but other servers could not dial it, so it must stay alone until it is restarted with
 * `--advertise`.
 */

import { TrilogError } from "../base/errors.ts";
import { isWildcard } from "../consensus/net/addresses/address.ts";
import type { Node } from "../consensus/node/node.ts";
import { JOIN_METHOD } from "../consensus/node/protocol.ts";
import { registerBrokerMethod } from "../protocol/mod.ts";

/** Refuses servers that want to join, and brokers other than the server's own. */
export function refuseOtherServers(node: Node, name: string): void {
  const { rpc, address } = node.process;
  const refusal = (applicant: string) => {
    const reason = `${name} listens on ${address} and advertises no address. ` +
      `Restart ${name} with --advertise HOST:PORT`;
    return new TrilogError("invalid_argument", `Cannot add ${applicant} to the cluster: ${reason}`);
  };
  rpc.handle(JOIN_METHOD, (_, { caller }) => {
    throw refusal(caller.name);
  }, "peers");
  const register = rpc.handler(registerBrokerMethod.name, { kind: "peer" });
  rpc.handle(registerBrokerMethod.name, (params, call) => {
    const broker = registerBrokerMethod.request.decode(params, registerBrokerMethod.name);
    if (!isWildcard(broker.address)) throw refusal(broker.id);
    return register(params, call);
  }, "peers");
}

/**
 * Throws `usage` if the server's data shows that its cluster has other servers, because they would
 * be unable to dial this server.
 */
export function requireAlone(node: Node, name: string): void {
  if (Object.keys(node.replica?.raft.membership.nodes ?? {}).length <= 1) return;
  const reason = `the other servers of its cluster cannot dial ${node.process.address}. ` +
    "Give --advertise HOST:PORT";
  throw new TrilogError("usage", `Cannot start ${name}: ${reason}`);
}
