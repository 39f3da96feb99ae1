/** How commands ask the managers, without a look at the rest of the cluster. */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { FIRST_LEVEL } from "../../base/levels.ts";
import { systemClock } from "../../base/system_clock.ts";
import { randomIdentity, systemRandom } from "../../base/system_random.ts";
import { REQUEST_MS } from "../../queue/client/client.ts";
import { Managers } from "../../queue/client/managers.ts";
import { publicAddressOf } from "../../queue/client/public_addresses.ts";
import { levelMethod } from "../../queue/manager/cluster_level.ts";
import { askMethod } from "../../queue/protocol/calls.ts";
import {
  type ClusterStatus,
  clusterStatusMethod,
  createConfiguredTopicMethod,
  createTopicMethod,
  type Method,
  type TopicOption,
  topicOptionsMethod,
  type TopicSettings,
} from "../../queue/protocol/mod.ts";
import type { AskServer } from "../explain/reading.ts";
import type { Caller, RpcClient } from "../../consensus/net/rpc_client.ts";
import {
  type Command,
  type CommandSpec,
  type Context,
  defineCommand,
  type Positionals,
} from "../cli/command.ts";
import { type QueueFlags, queueFlags } from "../cli/common_flags.ts";
import { exitStatus } from "../cli/program.ts";
import { newCaller } from "../credentials/caller.ts";
import type { SecretFlags } from "../credentials/secrets.ts";
import type { TlsFlags } from "../credentials/tls_files.ts";
import type { Flags } from "../cli/flags.ts";

/**
 * Asks whichever manager can answer; rejects after `deadlineMs`. `heldMs`: see `Managers.request`.
 */
export type Ask = <Request, Answer>(
  method: Method<Request, Answer>,
  request: Request,
  deadlineMs?: number,
  heldMs?: number,
) => Promise<Answer>;

/** `usualMs`: the deadline where a request names none. */
export function managerAsker(managers: Managers, usualMs = REQUEST_MS): Ask {
  return (method, request, deadlineMs = usualMs, heldMs) =>
    managers.request(method, request, deadlineMs, heldMs);
}

/** Asks single servers over the connections of `caller`. */
export function serverAsker(caller: Caller): AskServer {
  return (address, method, request, deadlineMs) =>
    askMethod(caller, address, method, request, deadlineMs);
}

/** Runs with connections to the managers and to other servers, and closes them whatever happens. */
export async function withManagers<T>(
  flags: SecretFlags & TlsFlags & { readonly bootstrap: readonly string[] },
  run: (ask: Ask, caller: RpcClient, managers: Managers) => Promise<T>,
): Promise<T> {
  const rpc = newCaller(flags, "trilog", { bootstrap: flags.bootstrap, publicAddressOf });
  const managers = new Managers(rpc, systemClock, systemRandom, flags.bootstrap);
  try {
    return await run(managerAsker(managers), rpc, managers);
  } finally {
    rpc.close();
  }
}

/**
 * A command that asks the managers. It takes the flags to reach them beside its own, and exits with
 * what `run` resolves with, or with 0.
 */
export function managersCommand<
  // deno-lint-ignore ban-types
  const F extends Flags = {},
  // deno-lint-ignore ban-types
  const P extends Positionals = {},
>(
  { run, flags, ...spec }: Omit<CommandSpec<F, P>, "run"> & {
    readonly run: (
      context: Context<F & typeof queueFlags, P>,
      ask: Ask,
      caller: RpcClient,
      managers: Managers,
    ) => Promise<number | void>;
  },
): Command {
  return defineCommand({
    ...spec,
    flags: { ...flags, ...queueFlags } as F & typeof queueFlags,
    run: (context) =>
      withManagers(
        context.flags as QueueFlags,
        async (...given) => await run(context as never, ...given) ?? exitStatus.done,
      ),
  });
}

export function presentStatus(ask: Ask): Promise<ClusterStatus> {
  return ask(clusterStatusMethod, { consistency: "linearizable" });
}

/** `options`: settings beside retention; null: none, which a cluster of the first level takes. */
export async function makeTopic(
  ask: Ask,
  name: string,
  partitions: number,
  settings: TopicSettings = { retentionBytes: 0, retentionMs: 0 },
  options: readonly TopicOption[] | null = null,
): Promise<void> {
  const request = { requestId: newRequestId(), name, partitions, settings };
  if (options === null) await ask(createTopicMethod, request);
  else await ask(createConfiguredTopicMethod, { ...request, options });
}

/** Servers of the first releases do not know the question for the level, nor a second level. */
export function ofFirstReleases(thrown: unknown): never {
  const { code, message } = toTrilogError(thrown);
  const isUnknown = code === "unknown_method" || code === "invalid_argument";
  if (!isUnknown || message.includes("it is a broker")) throw thrown;
  const state = "the leader takes part up to level 1 only: replace it by a newer trilog first";
  throw new TrilogError("unsupported_version", `Cannot read the level: ${state}`);
}

/** The cluster's feature level. */
export async function clusterLevel(managers: Managers): Promise<number> {
  const deadlineMs = 2 * REQUEST_MS;
  try {
    const asked = managers.request(levelMethod, { raise: false, deadlineMs }, deadlineMs);
    return (await asked.catch(ofFirstReleases)).level;
  } catch (thrown) {
    if (toTrilogError(thrown).code === "unsupported_version") return FIRST_LEVEL;
    throw thrown;
  }
}

/** Settings beside retention; a cluster of the first level has none. */
export async function optionsByTopic(ask: Ask): Promise<Map<string, readonly TopicOption[]>> {
  try {
    const { topics } = await ask(topicOptionsMethod, { consistency: "linearizable" });
    return new Map(topics.map(({ topic, options }) => [topic, options]));
  } catch (thrown) {
    if (toTrilogError(thrown).code === "unsupported_version") return new Map();
    throw thrown;
  }
}

/** Names a change, so that its repeats are recognised. */
export const newRequestId: () => string = randomIdentity;
