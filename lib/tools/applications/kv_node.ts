/** A node of the key-value store. */

import { kvApp } from "../../apps/kv/application.ts";
import { startExpirer } from "../../apps/kv/expirer.ts";
import { KvMachine } from "../../apps/kv/machine.ts";
import { WATCH_METHOD, Watching } from "../../apps/kv/watching.ts";
import { serveFirstClients } from "../../consensus/node/first_clients.ts";
import { Node } from "../../consensus/node/node.ts";
import { nodeOptions, serveGroup } from "./app_node.ts";
import { serve } from "../launch/serving.ts";
import { CLOCK_ERROR_RATIO, kv, type KvContext } from "./kv.ts";

/** Runs it to its end; resolves with the exit status. */
export async function runNode(context: KvContext): Promise<number> {
  const { terminal, signal } = context;
  const options = kvNodeOptions(context);
  return await serve(terminal, signal, (onFatal) => {
    const node = Node.start({ ...options, onFatal });
    const machine = node.machine as KvMachine;
    const { clock, logger } = options;
    const watching = new Watching({ clock, machine, replica: () => node.replica });
    node.process.rpc.handle(WATCH_METHOD, (params, { signal }) => watching.serve(params, signal));
    serveFirstClients(node, WATCH_METHOD);
    const expirer = startExpirer({
      clock,
      logger,
      machine,
      isLeader: () => node.replica?.isLeader === true,
      stampMs: () => node.replica?.stampMs() ?? 0,
      propose: (command) => node.service.command(command),
    });
    const page = serveGroup(node, { ...options, onFatal });
    const stop = async () => {
      expirer.cancel();
      watching.stop();
      await page?.stop();
      await node.stop();
    };
    return { address: node.address, stop };
  });
}

function kvNodeOptions(context: KvContext) {
  const { flags, terminal, words } = context;
  if (words.length > 0) throw kv.usage("a node runs no command: it takes --connect HOST:PORT");
  kv.refuse(context, ["base64", "timeout", "record"], (flag) => {
    return `${flag} is for clients: it takes --connect HOST:PORT`;
  });
  const writeLog = (line: string) => terminal.writeError(`${line}\n`);
  return {
    ...nodeOptions(kv, context, kvApp, flags.logLevel, writeLog),
    machine: () => new KvMachine(),
    reads: flags.reads,
    // Before a change of --reads this node may have promised a lease, and others still may ask.
    lease: {
      leaseMs: leaseOf(context),
      clockErrorRatio: CLOCK_ERROR_RATIO,
      formerLeaseMs: flags.electionTimeout,
    },
  };
}

/** Length of the leader's lease; 0: there is none, for none was asked for. */
function leaseOf({ flags }: KvContext): number {
  const { reads, lease, electionTimeout, raftHeartbeat } = flags;
  if (reads !== "lease") {
    if (lease !== undefined) throw kv.usage("--lease needs --reads lease");
    return 0;
  }
  const leaseMs = lease ?? electionTimeout;
  if (leaseMs < 2 * raftHeartbeat) {
    throw kv.usage("--lease must be at least twice --raft-heartbeat");
  }
  return leaseMs;
}
