// This module shows the list of groups, and a consumer group's members, partitions and lag.
//
// The server sends each group with a list named `reads`, which holds the group's lag in each topic:
// the number of unconsumed `messages`, the time at which the oldest of them was produced
// (`sinceMs`), and the `trend`.

import { html } from "../preact.js";
import { entriesOf, groupLabel } from "../store.js";
import { Badge, Note, Sparkline, Waiting } from "../shared/components.js";
import { ago, duration, formatInteger, linkTo } from "../shared/formatters.js";
import { time } from "../shared/times.js";
import { useResponse } from "../shared/requests.js";
import { ClientCommand } from "../cluster/findings.js";
import { PARTITION_COLUMN, partitionLabel, PlainTable, Table } from "../shared/table.js";
import { oldestReadyAgeMs, waitingJobs } from "../queues/queue_health.js";
import { HealthBadges } from "../queues/queue_list.js";
import { useQueues } from "../queues/queues.js";
import { formatLag } from "./topics.js";
import { Work } from "./work.js";

export function Groups({ segments: [selectedId] }) {
  const entries = entriesOf("group");
  const { queues } = useQueues(entries.some(({ state }) => state === "work"));
  const queuesByName = new Map(queues?.map((queue) => [queue.group, queue]));
  const groups = entries.map((group) =>
    group.state === "work" ? withQueue(group, queuesByName.get(group.id)) : group
  );
  if (groups.length === 0) {
    return html`<${Note} kind="empty">No group has consumed anything yet.
      <${ClientCommand} words="consume TOPIC --group NAME --follow" /><//>`;
  }
  // The link of a finding names a group as its command does.
  const selected = groups.find(({ id, label }) => id === selectedId || label === selectedId);
  const DetailView = selected === undefined
    ? UnlistedGroup
    : selected.state === "work"
    ? Work
    : ConsumerGroup;
  return html`
    <section class="card">
      <h2>Groups</h2>
      <${Table} name="groups" columns=${GROUP_COLUMNS} rows=${groups} keyOf=${({ id }) => id}
        isChosen=${({ id }) => id === selected?.id} />
    </section>
    ${selectedId && html`<${DetailView} key=${selectedId} name=${selected?.id ?? selectedId} />`}
  `;
}

/**
 * Adds a work group's job counts and health (`queue`) to the group's table row. The lag of a work
 * group is the number of jobs that wait for a worker.
 */
function withQueue(group, queue) {
  if (queue === undefined) return group;
  const lag = waitingJobs(queue.counts);
  const ageMs = oldestReadyAgeMs(queue.counts);
  const sinceMs = ageMs === null ? null : queue.atMs - ageMs;
  return { ...group, queue, lag, reads: [{ messages: lag, sinceMs, trend: null }] };
}

/** Returns the lag of the topic in which a group is furthest behind in time. */
const longestLagOf = ({ reads: topicLags }) =>
  topicLags.toSorted((left, right) =>
    (left.sinceMs ?? Infinity) - (right.sinceMs ?? Infinity)
  )[0] ??
    { messages: null, sinceMs: null, trend: null };

const GROUP_COLUMNS = [
  {
    title: "Group",
    value: ({ label }) => label,
    cell: (label, { id }) => html`<a href=${linkTo("groups", id)}>${label}</a>`,
  },
  {
    title: "State",
    value: ({ state, queue }) => queue?.health.label ?? state,
    cell: (state, { queue }) =>
      queue ? html`<${HealthBadges} health=${queue.health} />` : html`<${Badge} state=${state} />`,
  },
  { title: "Members", value: ({ members }) => members, cell: formatInteger, number: true },
  { title: "Partitions", value: ({ partitions }) => partitions, cell: formatInteger, number: true },
  { title: "Lag (messages)", value: ({ lag }) => lag, cell: formatInteger, number: true },
  {
    title: "Lag (time)",
    value: (group) => longestLagOf(group).sinceMs ?? Infinity,
    cell: (_, group) => formatLag(longestLagOf(group)),
  },
  { title: "Topics", value: ({ topics }) => topics.join(", ") },
];

const OFFSET_COLUMNS = [
  PARTITION_COLUMN,
  ["Committed", ({ committed }) => formatInteger(committed), "number"],
  ["End", ({ end }) => formatInteger(end), "number"],
  ["Lag", ({ lag }) => formatInteger(lag), "number"],
  ["Member", ({ owner }) => owner ?? "–", "mono"],
];

/**
 * Returns a group's lag in milliseconds at a chart point, whose `waits` holds the lags by group.
 */
const lagMsAt = (point, group) => point.waits[group] ?? null;

/** A work group is listed a moment after the page opens, and the route for consumer groups denies it. */
function UnlistedGroup({ name }) {
  return html`
    <${Note}
      kind="empty">The group ${name} is not listed. It does not exist, or its coordinator has not responded yet.<//>
  `;
}

/** Shows one consumer group. */
function ConsumerGroup({ name }) {
  const { answer: response, atMs, failure } = useResponse(
    `/dashboard/group?group=${encodeURIComponent(name)}`,
    2_000,
  );
  if (response === null) {
    return html`<${Waiting} failure=${failure} text="Loading the group …" />`;
  }
  const { members, positions: offsets, generation } = response;
  const memberColumns = [
    ["Member", ({ id }) => id, "mono"],
    ["Client", ({ client }) => client || "–"],
    ["Host", ({ host }) => host ?? "–", "mono"],
    ["Instance", ({ instance }) => instance ?? "–"],
    ["Partitions", ({ id }) => offsets.filter(({ owner }) => owner === id).length, "number"],
    ["Last heartbeat", ({ heardMs: lastHeartbeatMs }) => ago(lastHeartbeatMs)],
  ];
  return html`<section class="card"><h2>${groupLabel(name)}</h2>
    <div class="sparks"><${Sparkline} title="Consumer lag" from=${(point) =>
    lagMsAt(point, name)} format=${duration} /></div>
    <p class="small soft">Generation ${
    formatInteger(generation)
  } (increases with each membership change). Read at ${
    time(atMs)
  } from the leading manager and the partitions' leaders.</p>
    ${
    members.length === 0
      ? html`<${Note} kind="empty">This group has no members.<//>`
      : html`<${PlainTable} columns=${memberColumns} rows=${members} keyOf=${({ id }) => id} />`
  }
  <${PlainTable} columns=${OFFSET_COLUMNS} rows=${offsets} keyOf=${partitionLabel} isTall /></section>`;
}
