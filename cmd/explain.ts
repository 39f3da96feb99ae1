/** `trilog explain`: what is wrong with a cluster, why, and what to do next. */

import { systemClock } from "../lib/base/system_clock.ts";
import { exitStatus } from "../lib/tools/cli/program.ts";
import { raftViewMethod } from "../lib/consensus/node/raft_view.ts";
import { raftGroup } from "../lib/queue/broker/hosting_notes.ts";
import { type ClusterStatus, listGroupsMethod } from "../lib/queue/protocol/mod.ts";
import type { Evidence } from "../lib/tools/explain/evidence.ts";
import { lagsByTopic, ofLivingGroups } from "../lib/tools/explain/lagging.ts";
import { readPast, withTrends } from "../lib/tools/explain/past.ts";
import { type AskServer, readContacts, readStatus } from "../lib/tools/explain/reading.ts";
import { readStuck } from "../lib/tools/explain/stuck.ts";
import { explainLoss, explainSubject } from "../lib/tools/explain/subjects.ts";
import { copied, findingLines } from "../lib/tools/explain/wording.ts";
import { shownWidth } from "./shared/cluster_view.ts";
import { managersCommand, serverAsker } from "../lib/tools/operations/managers_client.ts";

export const command = managersCommand({
  name: "explain",
  summary: "say what is wrong, why, and what to do next",
  details: [
    "SUBJECT is `cluster`, a server's name, a topic or TOPIC/PARTITION. Each statement comes with",
    "the observation that it rests on and its age. The exit status is 0 where all is well or on",
    "its way, 1 where something is suspect or wrong, 3 where the managers have no majority.",
  ].join("\n"),
  examples: [
    "trilog explain",
    "trilog explain logs/0",
    "trilog explain --if-down b2,b3",
  ],
  positionals: {
    subject: {
      help: "what to explain (default: cluster)",
      optional: true,
      completion: "partition",
    },
  },
  flags: {
    ifDown: {
      type: "names",
      placeholder: "ID,...",
      help: "say instead what would stop if these servers stopped",
      completion: "broker",
    },
  },
  async run({ flags, args, json, terminal }, ask, caller) {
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
    const seen = { status, stale, ageMs: 0, contacts, progress, stuck };
    const evidence: Evidence = { ...seen, lags, directories, pages };
    const found = flags.ifDown === undefined || stale
      ? explainSubject(args.subject ?? "cluster", evidence)
      : explainLoss(flags.ifDown, evidence);
    const findings = found.map(({ command, ...finding }) => {
      return { ...finding, command: command && copied(command, status.managers) };
    });
    const lines = json
      ? findings.map((finding) => JSON.stringify(finding))
      : findingLines(findings, shownWidth(terminal));
    for (const line of lines) await terminal.print(line);
    if (stale) return exitStatus.noAnswer;
    const isWell = findings.every(({ level }) => level === "fine" || level === "busy");
    return isWell ? exitStatus.done : exitStatus.failed;
  },
});

const PROGRESS_MS = 1_000;
const GROUPS_MS = 700;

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
