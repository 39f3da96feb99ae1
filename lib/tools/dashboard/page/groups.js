// Consumer groups with their members, partitions and lag; work groups.

import { html } from "./preact.js";
import { entriesOf, store } from "./store.js";
import {
  ago,
  Badge,
  duration,
  Failure,
  linkTo,
  Note,
  Sparkline,
  time,
  useAnswer,
  Waiting,
  whole,
} from "./parts.js";
import { ClientCommand } from "./findings.js";
import { PLACE_COLUMN, placeOf, PlainTable, Table } from "./table.js";
import { behindFor } from "./topics.js";
import { Work } from "./work.js";

export function Groups({ rest: [chosen] }) {
  const groups = entriesOf("group");
  if (groups.length === 0) {
    return html`<${Note} kind="empty">No group has consumed anything yet.
      <${ClientCommand} words="consume TOPIC --group NAME --follow" /><//>`;
  }
  const Chosen = groups.find(({ id }) => id === chosen)?.state === "work" ? Work : Group;
  return html`
    <section class="card">
      <h2>Groups</h2>
      <${Table} name="groups" columns=${GROUP_COLUMNS} rows=${groups} keyOf=${({ id }) => id}
        isChosen=${({ id }) => id === chosen} />
    </section>
    ${chosen && html`<${Chosen} key=${chosen} name=${chosen} />`}
  `;
}

/** The topic in which a group is behind for longest. */
const worstOf = ({ reads }) =>
  reads.toSorted((left, right) => (left.sinceMs ?? Infinity) - (right.sinceMs ?? Infinity))[0] ??
    { messages: null, sinceMs: null, trend: null };

const GROUP_COLUMNS = [
  {
    title: "Group",
    value: ({ id }) => id,
    cell: (id) => html`<a href=${linkTo("groups", id)}>${id}</a>`,
  },
  {
    title: "State",
    value: ({ state }) => state,
    cell: (state) => html`<${Badge} state=${state} />`,
  },
  { title: "Members", value: ({ members }) => members, cell: whole, number: true },
  { title: "Partitions", value: ({ partitions }) => partitions, cell: whole, number: true },
  { title: "Messages behind", value: ({ lag }) => lag, cell: whole, number: true },
  {
    title: "Behind for",
    value: (group) => worstOf(group).sinceMs ?? Infinity,
    cell: (_, group) => behindFor(worstOf(group)),
  },
  { title: "Topics", value: ({ topics }) => topics.join(", ") },
];

const POSITION_COLUMNS = [
  PLACE_COLUMN,
  ["Committed", ({ committed }) => whole(committed), "number"],
  ["End", ({ end }) => whole(end), "number"],
  ["Behind", ({ lag }) => whole(lag), "number"],
  ["Member", ({ owner }) => owner ?? "–", "mono"],
];

function Group({ name }) {
  const { answer, failure } = useAnswer(
    `/dashboard/group?group=${encodeURIComponent(name)}`,
    2_000,
  );
  if (answer === null) {
    return html`<${Waiting} failure=${failure} text="Reading the group …" />`;
  }
  const { members, positions, generation } = answer;
  const memberColumns = [
    ["Member", ({ id }) => id, "mono"],
    ["Client", ({ client }) => client || "–"],
    ["Host", ({ host }) => host ?? "–", "mono"],
    ["Instance", ({ instance }) => instance ?? "–"],
    ["Partitions", ({ id }) => positions.filter(({ owner }) => owner === id).length, "number"],
    ["Heard", ({ heardMs }) => ago(heardMs)],
  ];
  return html`<section class="card"><h2>${name}</h2>
    <div class="sparks"><${Sparkline} title="Behind for" from=${(point) =>
    point.waits[name] ?? null} format=${duration} /></div>
    <p class="small soft">Generation ${
    whole(generation)
  }: it grows with each change of members. Read at ${
    time(Date.now() + store.offsetMs)
  } from the leading manager and the partitions' leaders.</p>
    <${Failure} text=${failure} />
    ${
    members.length === 0
      ? html`<${Note} kind="empty">It has no members now.<//>`
      : html`<${PlainTable} columns=${memberColumns} rows=${members} keyOf=${({ id }) => id} />`
  }
  <${PlainTable} columns=${POSITION_COLUMNS} rows=${positions} keyOf=${placeOf} isTall /></section>`;
}
