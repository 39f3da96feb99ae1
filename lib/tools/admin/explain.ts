/** Gathers the evidence for `trilog explain`, and prints the findings. */

import { systemClock } from "../../base/system_clock.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import { raftViewMethod } from "../../consensus/node/raft_view.ts";
import { raftGroup } from "../../queue/broker/hosting_notes.ts";
import { type ClusterStatus, listGroupsMethod } from "../../queue/protocol/mod.ts";
import type { Invocation } from "../cli/command.ts";
import { exitStatus } from "../cli/program.ts";
import { printResults } from "../cli/terminal.ts";
import { type Evidence, evidenceOf } from "../explain/evidence.ts";
import { lagsByTopic, ofLivingGroups } from "../explain/lagging.ts";
import { readPast, withTrends } from "../explain/past.ts";
import { type AskServer, readContacts, readStatus } from "../explain/reading.ts";
import { readStuck } from "../explain/stuck.ts";
import { explainLoss, explainSubject } from "../explain/subjects.ts";
import { copied, findingLines } from "../explain/wording.ts";
import { type Ask, serverAsker } from "../operations/managers_client.ts";
import { shownWidth } from "./cluster_view.ts";

const PROGRESS_MS = 1_000;
const GROUPS_MS = 700;

export async function explain(
  { flags, args, ...output }: Invocation<
    { readonly ifDown: readonly string[] | undefined },
    { readonly subject: string | undefined }
  >,
  ask: Ask,
  caller: Caller,
): Promise<number> {
  const [status, stale] = await readStatus(ask);
  const askServer = serverAsker(caller);
  const [contacts, progress, stuck, { groups }, past] = await Promise.all([
    readContacts(status, askServer),
    readProgress(status, args.subject, askServer),
    stale ? new Map() : readStuck(status, askServer),
    ask(listGroupsMethod, { consistency: "stale" }, GROUPS_MS).catch(() => ({ groups: [] })),
    readPast(ask, systemClock.wallMs()),
  ]);
  const counted = lagsByTopic([...contacts.values()].flatMap(({ lags = [] }) => lags));
  const lags = withTrends(ofLivingGroups(counted, groups), past, systemClock.wallMs());
  const { directories, pages } = past;
  const gathered = { stale, contacts, progress, stuck, lags, directories, pages };
  const evidence = evidenceOf(status, gathered);
  const found = flags.ifDown === undefined || stale
    ? explainSubject(args.subject ?? "cluster", evidence)
    : explainLoss(flags.ifDown, evidence);
  const findings = found.map(({ command, ...finding }) => {
    return { ...finding, command: command && copied(command, status.managers) };
  });
  await printResults(output, findings, findingLines(findings, shownWidth(output.terminal)));
  if (stale) return exitStatus.noAnswer;
  const isWell = findings.every(({ level }) => level === "fine" || level === "busy");
  return isWell ? exitStatus.done : exitStatus.failed;
}

/** How far the replicas of the partition `subject` are, as its leader says; empty for others. */
async function readProgress(
  { partitions, brokers }: ClusterStatus,
  subject: string | undefined,
  askServer: AskServer,
): Promise<Evidence["progress"]> {
  const partition = partitions.find((one) => `${one.topic}/${one.partition}` === subject);
  const leader = brokers.find(({ replicaId }) => replicaId === partition?.leader);
  if (partition === undefined || leader === undefined) return new Map();
  const request = { group: raftGroup(partition), after: 0 };
  const view = await askServer(leader.address, raftViewMethod, request, PROGRESS_MS)
    .catch(() => null);
  const progress = view?.progress ?? [];
  return new Map([[subject!, progress.map(({ id, ...rest }) => ({ replicaId: id, ...rest }))]]);
}
