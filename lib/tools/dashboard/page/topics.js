// The topics, and one topic: its partitions, who reads it, and its messages.

import { html } from "./preact.js";
import { entriesOf } from "./store.js";
import { Badge, bytes, linkTo, Note, span, useAnswer, whole } from "./parts.js";
import { ClientCommand } from "./findings.js";
import { Messages, Search } from "./messages.js";
import { placeOf, Table } from "./table.js";

export function Topics({ rest: [topic, partition] }) {
  const partitions = entriesOf("partition");
  if (topic === undefined || topic === "") return html`<${TopicList} partitions=${partitions} />`;
  const rows = partitions.filter((row) => row.topic === topic);
  if (rows.length === 0) {
    return html`<${Note} kind="empty">There is no topic ${topic}. <a href="#/topics">All topics</a><//>`;
  }
  const chosen = partition === undefined ? 0 : Number(partition);
  return html`
    <section class="card">
      <h2>${topic}</h2>
      <${Retention} topic=${topic} />
      <${PartitionTable} rows=${rows} chosen=${chosen} />
    </section>
    <${Readers} topic=${topic} />
    <${Search} key=${topic} topic=${topic} />
    <${Messages} key=${`${topic}/${chosen}`} topic=${topic} partition=${chosen} />
  `;
}

/** Null where the value of some row is not known. */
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
  { title: "Partitions", value: ({ rows }) => rows.length, cell: whole, number: true },
  {
    title: "Messages",
    value: ({ rows }) => sum(rows, (row) => row.messages),
    cell: whole,
    number: true,
  },
  {
    title: "Size",
    value: ({ rows }) => sum(rows, (row) => row.sizeBytes),
    cell: bytes,
    number: true,
  },
  {
    title: "In, a second",
    value: ({ rows }) => sum(rows, (row) => row.rate),
    cell: whole,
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

const DAY_MS = 86_400_000;

function Retention({ topic }) {
  const path = `/dashboard/topic?topic=${encodeURIComponent(topic)}`;
  const { answer } = useAnswer(path, 10_000);
  if (answer === null) return null;
  const { retentionMs, retentionBytes } = answer;
  const limits = [
    retentionMs > 0 &&
    `for ${
      retentionMs % DAY_MS === 0
        ? `${retentionMs / DAY_MS} days`
        : `${retentionMs / 3_600_000} hours`
    }`,
    retentionBytes > 0 && `up to ${bytes(retentionBytes)} a partition`,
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
  { title: "First", value: ({ startOffset }) => startOffset, cell: whole, number: true },
  { title: "End", value: ({ endOffset }) => endOffset, cell: whole, number: true },
  { title: "Size", value: ({ sizeBytes }) => sizeBytes, cell: bytes, number: true },
  { title: "In, a second", value: ({ rate }) => rate, cell: whole, number: true },
];

/** `chosen`: a partition's number; `columns` come after the first. */
export function PartitionTable({ rows, chosen, columns = [], withTopic = false }) {
  const name = ({ topic, partition }) => withTopic ? `${topic}/${partition}` : partition;
  const first = {
    title: "Partition",
    value: name,
    cell: (shown, { topic, partition }) =>
      html`<a href=${linkTo("topics", topic, partition)} aria-current=${
        partition === chosen ? "true" : undefined
      }>${shown}</a>`,
  };
  return html`
    <${Table} name="partitions" columns=${[first, ...columns, ...PARTITION_COLUMNS]}
      rows=${rows} keyOf=${placeOf}
      isChosen=${({ partition }) => partition === chosen} isUrgent=${({ state }) =>
        state !== "ok"} />
  `;
}

const TRENDS = { grows: "and growing", shrinks: "and catching up", steady: "", null: "" };

/** How long a group is behind, and whether that grows. */
export function behindFor({ messages, sinceMs, trend }) {
  if (messages === 0) return "up to date";
  return sinceMs === null ? "–" : `${span(sinceMs)} ${TRENDS[trend]}`;
}

const READER_COLUMNS = [
  {
    title: "Group",
    value: ({ id }) => id,
    cell: (id) => html`<a href=${linkTo("groups", id)}>${id}</a>`,
  },
  { title: "Members", value: ({ members }) => members, cell: whole, number: true },
  { title: "Messages behind", value: ({ read }) => read.messages, cell: whole, number: true },
  {
    title: "Behind for",
    value: ({ read }) => read.sinceMs ?? Infinity,
    cell: (_, { read }) => behindFor(read),
  },
];

function Readers({ topic }) {
  const groups = entriesOf("group").filter(({ topics }) => topics.includes(topic)).map((group) => ({
    ...group,
    read: group.reads.find((read) => read.topic === topic) ??
      { messages: null, sinceMs: null, trend: null },
  }));
  return html`<section class="card"><h2>Who reads ${topic}</h2>
    ${
    groups.length === 0
      ? html`
        <${Note}
          kind="empty">No group has read it. <code>trilog why</code> names other readers of a message.<//>
      `
      : html`<${Table} name="groups" columns=${READER_COLUMNS} rows=${groups} keyOf=${({ id }) =>
        id} />`
  }</section>`;
}
