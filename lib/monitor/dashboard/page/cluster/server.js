// This module shows one server: its state, metrics and partitions.

import { html } from "../preact.js";
import { entriesOf, store } from "../store.js";
import { Badge, Note } from "../shared/components.js";
import { Reason } from "./findings.js";
import { isNonVotingReplica, kindName, MetricList } from "./overview.js";
import { PartitionTable } from "../topics/topics.js";

const TITLES = { manager: "Manager", broker: "Broker", server: "Server" };

/** Returns the role of this broker's replica in a partition. */
function roleOf(id, row) {
  const { leader, voters, replicas, quarantined, repairing, behind } = row;
  if (quarantined.includes(id)) return "damaged";
  if (repairing.includes(id)) return "repairing its log";
  if (leader === id) return "leader";
  if (!replicas.includes(id)) return "being removed";
  if (isNonVotingReplica(id, row)) return "non-voting replica";
  if (!voters.includes(id)) return "being added";
  return id in behind ? "behind" : "follower";
}

export function Server({ segments: [id] }) {
  const server = store.entries.get(`server/${id}`);
  if (server === undefined) {
    return html`<${Note} kind="empty">There is no server ${id}. <a href="#/">All servers</a><//>`;
  }
  const { findings } = store.entries.get("cluster");
  const serverFindings = findings.filter(({ subject }) => subject === id);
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
        : ""}${server.draining ? ", draining" : ""}</p>
      ${serverFindings.map((finding) =>
        html`
          <div key=${finding.text}>
            <p>${finding.text}.</p>
            <${Reason} ...${finding} />
          </div>
        `
      )}
      <dl class="figures"><${MetricList} ...${server} /></dl>
    </section>
    ${server.kind === "broker" && html`<section class="card"><h2>Partitions</h2>
      ${
      rows.length === 0
        ? html`<${Note} kind="empty">This broker has no partitions.<//>`
        : html`<${PartitionTable} rows=${rows} columns=${[role]} withTopic=${true} />`
    }</section>`}
  `;
}
