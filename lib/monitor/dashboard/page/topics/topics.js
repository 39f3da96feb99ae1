// This module shows the list of topics, and one topic's partitions, consumer groups and messages.

import { html } from "../preact.js";
import { entriesOf } from "../store.js";
import { Badge, Note } from "../shared/components.js";
import {
  bytes,
  durationSince,
  exactDuration,
  formatInteger,
  linkTo,
} from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { ClientCommand } from "../cluster/findings.js";
import { KeySearch } from "./key_search.js";
import { Messages } from "./messages.js";
import { partitionLabel, Table } from "../shared/table.js";

export function Topics({ segments: [topic, partition] }) {
  const partitions = entriesOf("partition");
  if (topic === undefined || topic === "") return html`<${TopicList} partitions=${partitions} />`;
  const rows = partitions.filter((row) => row.topic === topic);
  if (rows.length === 0) {
    return html`<${Note} kind="empty">There is no topic ${topic}. <a href="#/topics">All topics</a><//>`;
  }
  const chosen = Number(partition ?? 0);
  return html`
    <section class="card">
      <h2>${topic}</h2>
      <${Retention} topic=${topic} />
      <${PartitionTable} rows=${rows} chosen=${chosen} />
    </section>
    <${TopicGroups} topic=${topic} />
    <${KeySearch} key=${topic} topic=${topic} partitionCount=${rows.length} />
    <${Messages} key=${`${topic}/${chosen}`} topic=${topic} partition=${chosen} />
  `;
}

/** Sums a value over rows. Returns null if it is unknown for any row. */
const sum = (rows, valueOf) =>
  rows.reduce((total, row) => {
    const value = valueOf(row);
    return total === null || value === null ? null : total + value;
  }, 0);

const TOPIC_COLUMNS = [
  {
    title: "Topic",
    value: ({ topic }) => topic,
    cell: (topic) => html`<a href=${linkTo("topics", topic)}>${topic}</a>`,
  },
  { title: "Partitions", value: ({ rows }) => rows.length, cell: formatInteger, number: true },
  {
    title: "Messages",
    value: ({ rows }) => sum(rows, (row) => row.messages),
    cell: formatInteger,
    number: true,
  },
  {
    title: "Size",
    value: ({ rows }) => sum(rows, (row) => row.sizeBytes),
    cell: bytes,
    number: true,
  },
  {
    title: "Messages/s",
    value: ({ rows }) => sum(rows, (row) => row.rate),
    cell: formatInteger,
    number: true,
  },
  {
    title: "State",
    value: ({ rows }) => rows.find(({ state }) => state !== "ok")?.state ?? "ok",
    cell: (state) => html`<${Badge} state=${state} />`,
  },
];

function TopicList({ partitions }) {
  const topics = [...Map.groupBy(partitions, ({ topic }) => topic)];
  if (topics.length === 0) {
    return html`
      <${Note}
        kind="empty">There are no topics yet. <${ClientCommand} words="topic create NAME" /><//>
    `;
  }
  const rows = topics.map(([topic, rows]) => ({ topic, rows }));
  return html`
    <section class="card">
      <h2>Topics</h2>
      <${Table} name="topics" columns=${TOPIC_COLUMNS} rows=${rows} keyOf=${({ topic }) => topic} />
    </section>
  `;
}

function Retention({ topic }) {
  const path = `/dashboard/topic?topic=${encodeURIComponent(topic)}`;
  const { answer: response } = useResponse(path, 10_000);
  if (response === null) return null;
  const { retentionMs, retentionBytes } = response;
  const limits = [
    retentionMs > 0 && `for ${exactDuration(retentionMs)}`,
    retentionBytes > 0 && `up to ${bytes(retentionBytes)} per partition`,
  ].filter((limit) => limit);
  return html`<p class="small soft">Messages are kept ${
    limits.length === 0 ? "without a limit" : limits.join(" and ")
  }.</p>`;
}

const PARTITION_COLUMNS = [
  {
    title: "State",
    value: ({ state }) => state,
    cell: (state) => html`<${Badge} state=${state} />`,
  },
  { title: "Leader", value: ({ leader }) => leader ?? "none" },
  {
    title: "Replicas",
    value: ({ voters, quarantined }) =>
      `${voters.join(", ")}${quarantined.length > 0 ? `, quarantined: ${quarantined}` : ""}`,
  },
  {
    title: "Start offset",
    value: ({ startOffset }) => startOffset,
    cell: formatInteger,
    number: true,
  },
  { title: "End offset", value: ({ endOffset }) => endOffset, cell: formatInteger, number: true },
  { title: "Size", value: ({ sizeBytes }) => sizeBytes, cell: bytes, number: true },
  { title: "Messages/s", value: ({ rate }) => rate, cell: formatInteger, number: true },
];

/**
 * Draws a table of partitions. `chosen` is the selected partition number, and `columns` are
 * inserted after the first column.
 */
export function PartitionTable({ rows, chosen, columns = [], withTopic = false }) {
  const name = ({ topic, partition }) => withTopic ? `${topic}/${partition}` : partition;
  const first = {
    title: "Partition",
    value: name,
    cell: (label, { topic, partition }) =>
      html`<a href=${linkTo("topics", topic, partition)} aria-current=${
        partition === chosen ? "true" : undefined
      }>${label}</a>`,
  };
  return html`
    <${Table} name="partitions" columns=${[first, ...columns, ...PARTITION_COLUMNS]}
      rows=${rows} keyOf=${partitionLabel}
      isChosen=${({ partition }) => partition === chosen} isUrgent=${({ state }) =>
        state !== "ok"} />
  `;
}

const TRENDS = { grows: "and growing", shrinks: "and catching up", steady: "", null: "" };

/** Formats a group's lag in time, with its trend. */
export function formatLag({ messages, sinceMs, trend }) {
  if (messages === 0) return "up to date";
  return sinceMs === null ? "–" : `${durationSince(sinceMs)} ${TRENDS[trend]}`;
}

const GROUP_COLUMNS = [
  {
    title: "Group",
    value: ({ label }) => label,
    cell: (label, { id, state }) =>
      html`<a href=${linkTo(state === "work" ? "jobs" : "groups", id)}>${label}</a>`,
  },
  { title: "Members", value: ({ members }) => members, cell: formatInteger, number: true },
  {
    title: "Lag (messages)",
    value: ({ topicLag }) => topicLag.messages,
    cell: formatInteger,
    number: true,
  },
  {
    title: "Lag (time)",
    value: ({ topicLag }) => topicLag.sinceMs ?? Infinity,
    cell: (_, { topicLag }) => formatLag(topicLag),
  },
];

/** Shows the consumer groups of a topic. A group's `reads` holds its lag in each topic. */
function TopicGroups(
  { topic },
) {
  const groups = entriesOf("group").filter(({ topics }) => topics.includes(topic)).map((group) => ({
    ...group,
    topicLag: group.reads.find((lag) => lag.topic === topic) ??
      { messages: null, sinceMs: null, trend: null },
  }));
  return html`<section class="card"><h2>Consumer groups of ${topic}</h2>
    ${
    groups.length === 0
      ? html`
        <${Note}
          kind="empty">No group has read it. <code>trilog why</code> names other readers of a message.<//>
      `
      : html`<${Table} name="groups" columns=${GROUP_COLUMNS} rows=${groups} keyOf=${({ id }) =>
        id} />`
  }</section>`;
}
