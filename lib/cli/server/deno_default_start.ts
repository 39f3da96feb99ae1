/**
 * This module prepares the start of a node that relies on defaults. It looks at the node's ports,
 * its directory and its peers, and changes none of them, so a refused start leaves nothing behind.
 */

import { join, resolve } from "@std/path";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/text/listed.ts";
import { sleep } from "../../base/time/clock.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import { nodeStatusCodec, STATUS_METHOD } from "../../consensus/node/protocol.ts";
import { lockHolder } from "../../consensus/storage/disks/deno_disk.ts";
import { LOCK_FILE } from "../../consensus/storage/directory/layout.ts";
import { clusterStatusMethod, leadersMethod } from "../../protocol/mod.ts";
import type { Context } from "../../terminal/command.ts";
import { printError } from "../../terminal/terminal.ts";
import { newCaller } from "../credentials/caller.ts";
import type { SecretFlags } from "../credentials/secrets.ts";
import type { TlsFlags } from "../credentials/tls_files.ts";
import { serverCaller, withManagers } from "../shared/managers_client.ts";
import { checkDefaults, type RunningPeer, takeoverError } from "./default_checks.ts";
import { refuseOtherKind } from "./deno_directory_kind.ts";
import { isAddressInUse, SUSPENSION_ADVICE } from "./deno_ports.ts";
import { refuseUnprotected } from "./deno_server_setup.ts";
import { storedNode } from "./deno_stored_node.ts";
import type { NodePlan } from "./node_defaults.ts";
import { startNotice } from "./start_notice.ts";

const PROBE_TIMEOUT_MS = 2_000;
const PROBE_INTERVAL_MS = 300;

/** The other commands that use the same default ports. */
const PORT_SHARERS = {
  atm: [],
  kv: [],
  manager: ["trilog server", "trilog up"],
  broker: ["trilog up"],
} as const;

type AccessFlags = SecretFlags & TlsFlags;
type StartContext = Pick<Context, "rawFlags" | "terminal" | "signal"> & {
  readonly flags: AccessFlags;
};

/** The options with which a node continues the checks, because its peers may start after it. */
export interface StartGuards {
  readonly takeoverError?: TrilogError;
}

/**
 * Checks the defaults in `plan` and prints them. `http` is the address of the node's web page.
 * Resolves with null if the user interrupted the start.
 */
export async function prepareStart(
  plan: NodePlan,
  http: string | undefined,
  { flags, rawFlags, terminal, signal }: StartContext,
): Promise<StartGuards | null> {
  refuseOtherKind(plan.program, plan.data);
  if (!Object.values(plan.isDefault).includes(true)) return {};
  requireUsableAddress(
    plan,
    plan.listen,
    plan.program === "broker" ? "--listen" : "--peers",
    flags,
  );
  if (http !== undefined) requireUsableAddress(plan, http, "--http", flags);
  const stored = storedNode(plan.data);
  const isMember = stored !== null && stored.cluster !== null;
  // The first registration ties a broker to a cluster for good, so it waits to see which one it is.
  const needsCluster = plan.program === "broker" && !isMember &&
    (plan.isDefault.peers || plan.isDefault.data);
  const mayReplace = !plan.isDefault.data || stored?.hasJoined === true;
  // A node authenticates with the token, even if the environment names a user for clients.
  const access = { ...flags, user: undefined, passwordFile: undefined };
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    const running = await runningPeers(plan, access, needsCluster);
    checkDefaults(plan, stored, running);
    const brokers = needsCluster ? await brokerNames(running, access) : null;
    if (brokers?.includes(plan.id) && !mayReplace) throw takeoverError(plan);
    if (isFirst) {
      const state = { directory: resolve(plan.data), http, isMember, running };
      // Another terminal may lack the environment variables that these two can come from.
      const given = { ...rawFlags, tokenFile: flags.tokenFile, tlsCa: flags.tlsCa };
      for (const line of startNotice(plan, state, given)) printError(terminal, line);
    }
    if (!needsCluster || brokers !== null) break;
    await sleep(systemClock, PROBE_INTERVAL_MS);
  }
  if (signal.aborted) return null;
  return mayReplace ? {} : { takeoverError: takeoverError(plan) };
}

/**
 * Returns null while the managers have no leader. A stale read would miss the brokers that
 * registered while the answering manager was down.
 */
async function brokerNames(
  managers: readonly RunningPeer[],
  access: AccessFlags,
): Promise<string[] | null> {
  const bootstrap = managers.flatMap(({ cluster, address }) => cluster === null ? [] : address);
  if (bootstrap.length === 0) return null;
  try {
    const { brokers } = await withManagers(
      { ...access, bootstrap },
      (call) => call(clusterStatusMethod, { consistency: "linearizable" }, PROBE_TIMEOUT_MS),
    );
    return brokers.map(({ id }) => id);
  } catch (thrown) {
    if (toTrilogError(thrown).retryable) return null;
    throw thrown;
  }
}

/** Throws unless the node may and can listen on `address`, which `flag` selects. */
function requireUsableAddress(
  { program, id, data }: NodePlan,
  address: string,
  flag: string,
  { tokenFile, insecure = false }: AccessFlags,
): void {
  refuseUnprotected(address, { tokenFile, insecure });
  try {
    if (!isAddressInUse(address)) return;
  } catch (thrown) {
    const cause = toTrilogError(thrown);
    const advice =
      `If addresses have changed, give the new ones with ${flag}. The data stays valid`;
    throw new TrilogError(cause.code, `${cause.message}. ${advice}`, { cause });
  }
  const pid = lockHolder(join(data, LOCK_FILE));
  const suspects = pid === null
    ? listed([`another ${id}`, ...PORT_SHARERS[program]], "or")
    : `process ${pid}, which holds ${data}`;
  const message = `Cannot listen on ${address}: the address is in use, perhaps by ${suspects}. ` +
    `Stop that process, or choose another address with ${flag}${SUSPENSION_ADVICE}`;
  throw new TrilogError("address_in_use", message);
}

/**
 * Returns the peers that answer. A peer that refuses the questions is omitted, because the node
 * reports that refusal once it runs. With `needsAnswers` the node cannot run, so it is thrown.
 */
async function runningPeers(
  plan: NodePlan,
  flags: AccessFlags,
  needsAnswers: boolean,
): Promise<RunningPeer[]> {
  const caller = newCaller(flags, plan.id);
  const others = plan.peers.filter(({ name }) => name !== plan.id || plan.program === "broker");
  const answers = await Promise.allSettled(others.map((peer) => probe(plan, caller, peer.address)));
  caller.close();
  return answers.flatMap((answer, at) => {
    if (answer.status === "fulfilled") return [answer.value];
    const cause = toTrilogError(answer.reason);
    if (cause.retryable || !needsAnswers) return [];
    const advice = "To join its cluster without this check, give --managers and --data";
    const reason = `${cause.message}. ${advice}`;
    const message = `Cannot check what runs at ${others[at].address}: ${reason}`;
    throw new TrilogError(cause.code, message, { cause });
  });
}

async function probe({ program }: NodePlan, caller: Caller, address: string): Promise<RunningPeer> {
  const call = serverCaller(caller);
  const packed = await caller.call(address, STATUS_METHOD, null, { deadlineMs: PROBE_TIMEOUT_MS });
  const { name, replicaId, cluster, members } = nodeStatusCodec.decode(packed, "status");
  // A server answers the requests for brokers from its start on, even before its broker registers.
  const isServer = (program === "manager" || program === "broker") &&
    await call(address, leadersMethod, { groups: [] }, PROBE_TIMEOUT_MS).then(
      () => true,
      (thrown) => toTrilogError(thrown).code === "unknown_method" ? false : Promise.reject(thrown),
    );
  const memberNames = members.map(({ name }) => name);
  return { name, address, replicaId, cluster, memberNames, isServer };
}
