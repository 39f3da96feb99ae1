// Consumer groups with their members, partitions and lag; work groups.

import { html } from "./preact.js";
import { entriesOf, store } from "./store.js";
import { ago, Badge, duration, Note, Sparkline, useAnswer, whole } from "./parts.js";
import { ClientCommand } from "./findings.js";
import { Table } from "./table.js";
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
    cell: (id) => html`<a href=${`#/groups/${encodeURIComponent(id)}`}>${id}</a>`,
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

function Group({ name }) {
  const { answer, failure } = useAnswer(
    `/dashboard/group?group=${encodeURIComponent(name)}`,
    2_000,
  );
  if (answer === null) {
    return html`<${Note} kind=${failure === null ? "loading" : "failed"}>${
      failure ?? "Reading the group …"
    }<//>`;
  }
  const { members, positions, generation } = answer;
  return html`<section class="card"><h2>${name}</h2>
    <div class="sparks"><${Sparkline} title="Behind for" from=${(point) =>
    point.waits[name] ?? null} format=${duration} /></div>
    <p class="small soft">Generation ${
    whole(generation)
  }: it grows with each change of members. Read at ${
    new Date(Date.now() + store.offsetMs).toLocaleTimeString("en-GB")
  } from the leading manager and the partitions' leaders.</p>
    ${failure !== null && html`<${Note} kind="failed">${failure}<//>`}
    ${
    members.length === 0 ? html`<${Note} kind="empty">It has no members now.<//>` : html`
      <div class="scroll" tabindex="0">
        <table>
          <thead>
            <tr>
              <th>Member</th>
              <th>Client</th>
              <th>Host</th>
              <th>Instance</th>
              <th class="number">Partitions</th>
              <th>Heard</th>
            </tr>
          </thead>
          <tbody>${members.map(({ id, client, host, instance, heardMs }) =>
            html`
              <tr key=${id}>
                <td class="mono">${id}</td>
                <td>${client || "–"}</td>
                <td class="mono">${host ?? "–"}</td>
                <td>${instance ?? "–"}</td>
                <td class="number">${positions.filter(({ owner }) => owner === id).length}</td>
                <td>${ago(heardMs)}</td>
              </tr>
            `
          )}</tbody>
        </table>
      </div>
    `
  }
    <div class="scroll tall" tabindex="0"><table>
      <thead><tr><th>Partition</th><th class="number">Committed</th><th class="number">End</th><th class="number">Behind</th><th>Member</th></tr></thead>
      <tbody>${
    positions.map(({ topic, partition, committed, end, lag, owner }) =>
      html`
        <tr key=${`${topic}/${partition}`}>
          <td><a href=${`#/topics/${
            encodeURIComponent(topic)
          }/${partition}`}>${topic}/${partition}</a></td>
          <td class="number">${whole(committed)}</td>
          <td class="number">${whole(end)}</td>
          <td class="number">${whole(lag)}</td>
          <td class="mono">${owner ?? "–"}</td>
        </tr>
      `
    )
  }</tbody></table></div></section>`;
}
