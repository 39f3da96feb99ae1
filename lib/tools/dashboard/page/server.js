// One server: what it does, how it is, and the partitions that it has.

import { html } from "./preact.js";
import { entriesOf, store } from "./store.js";
import { Badge, Note } from "./parts.js";
import { Reason } from "./findings.js";
import { Figures, isSpareCopy, kindName } from "./overview.js";
import { PartitionTable } from "./topics.js";

const TITLES = { manager: "Manager", broker: "Broker", server: "Server" };

/** What a replica on this broker is to its partition. */
function roleOf(id, row) {
  const { leader, voters, replicas, quarantined, repairing, behind } = row;
  if (quarantined.includes(id)) return "damaged";
  if (repairing.includes(id)) return "repairs its log";
  if (leader === id) return "leads";
  if (!replicas.includes(id)) return "leaves";
  if (isSpareCopy(id, row)) return "has a copy and no vote";
  if (!voters.includes(id)) return "is being made";
  return id in behind ? "behind" : "follows";
}

export function Server({ rest: [id] }) {
  const server = store.entries.get(`server/${id}`);
  if (server === undefined) {
    return html`<${Note} kind="empty">There is no server ${id}. <a href="#/">All servers</a><//>`;
  }
  const { findings } = store.entries.get("cluster");
  const own = findings.filter(({ subject }) => subject === id);
  const rows = entriesOf("partition").filter(({ replicas, voters }) =>
    replicas.includes(id) || voters.includes(id)
  );
  const role = { title: `On ${id}`, value: (row) => roleOf(id, row) };
  return html`
    <section class="card">
      <h2>${TITLES[kindName(server)]} ${id} <${Badge} state=${server
        .state} /></h2>
      <p class="small soft">at <span class="mono">${server.address}</span>${server.rack
        ? `, rack ${server.rack}`
        : ""}${server.draining ? ", being emptied" : ""}</p>
      ${own.map((finding) =>
        html`
          <div key=${finding.text}>
            <p>${finding.text}.</p>
            <${Reason} ...${finding} />
          </div>
        `
      )}
      <dl class="figures"><${Figures} ...${server} /></dl>
    </section>
    ${server.kind === "broker" && html`<section class="card"><h2>Its partitions</h2>
      ${
      rows.length === 0
        ? html`<${Note} kind="empty">It has none.<//>`
        : html`<${PartitionTable} rows=${rows} columns=${[role]} withTopic=${true} />`
    }</section>`}
  `;
}
