// The cluster at a glance: what is wrong and what helps, the servers, the last minutes, all replicas.

import { Component, html, useState } from "./preact.js";
import { entriesOf, store } from "./store.js";
import { ClientCommand, Findings } from "./findings.js";
import { TopicBars } from "./topic_bars.js";
import {
  ago,
  Badge,
  brief,
  bytes,
  duration,
  linkTo,
  milliseconds,
  Note,
  Sparkline,
  whole,
} from "./parts.js";

export function Overview() {
  const servers = entriesOf("server").sort((left, right) => left.at - right.at);
  return html`
    <${Headline} />
    <section aria-label="Servers" class="servers">${servers.map((server) =>
      html`<${Server} key=${server.id} ...${server} />`
    )}</section>
    <section class="card" aria-label="The last minutes">
      <div class="sparks">
        <${Sparkline} title="Messages in, a second" name="messages" format=${brief} />
        <${Sparkline} title="Read, a second" name="bytesOut" format=${bytes} />
        <${Sparkline} title="Commit, 99 %" name="commitP99Ms" format=${milliseconds} />
        <${Sparkline} title="Leader changes" name="leaderChanges" format=${whole} />
        <${Sparkline} title="Groups behind for" name="waitedMs" format=${duration} />
      </div>
      <p
        class="small soft">Sums over all servers that answer, once a second while this page is open.</p>
    </section>
    <${Replicas} servers=${servers} />
  `;
}

function Headline() {
  const { level, findings, more, stale } = store.entries.get("cluster");
  return html`
    <${Findings} level=${level} findings=${findings}>
      <${TopicBars} />
      ${stale && html`<p class="small">Below is the last state that ${store.by} has.</p>`}
      ${more > 0 && html`<p class="small soft">and ${more} more: <code>trilog explain</code></p>`}
    <//>
  `;
}

/** Names and values of what is counted at a server. */
export function Figures({ kind, role, heardMs, syncP99Ms, commitP99Ms, ...more }) {
  const { version, freeBytes } = more;
  const rows = kind === "manager"
    ? [["Role", role], ["Behind", more.behind === null ? "–" : `${whole(more.behind)} entries`]]
    : [["Leads", whole(more.led)], ["Holds", whole(more.hosted)]];
  if (kind === "broker" && role !== undefined) rows.unshift(["Manager", role]);
  // Without a majority no manager says when it heard a server.
  const heard = store.entries.get("cluster").stale ? "–" : ago(heardMs);
  rows.push(["Heard", heard], ["Sync, 99 %", milliseconds(syncP99Ms)]);
  if (kind === "broker") {
    rows.push(["Commit, 99 %", milliseconds(commitP99Ms)], ["Data", bytes(more.dataBytes)]);
  }
  rows.push(["Disk free", bytes(freeBytes)]);
  rows.push(["Version", version ?? "–"]);
  return rows.map(([name, value]) =>
    html`
      <div key=${name}>
        <dt>${name}</dt>
        <dd>${value}</dd>
      </div>
    `
  );
}

/** A broker that has a manager's role, too, is a `trilog server`. */
export function kindName({ kind, role }) {
  return kind === "broker" && role !== undefined ? "server" : kind;
}

/** Whether a replica is the second of two, which never votes. */
export function isSpareCopy(id, { state, replicas, voters }) {
  return replicas.length === 2 && state !== "moving" && replicas.includes(id) &&
    !voters.includes(id);
}

function Server({ id, kind, address, state, ...more }) {
  return html`
    <article class="card server ${kind} ${state}">
      <h3><a href=${linkTo("servers", id)}>${id}</a> <${Badge} state=${state} />${more.draining &&
        html`
          <span class="badge">draining</span>
        `}</h3>
      <p
        class="small soft">${kindName({
          kind,
          ...more,
        })} at <span class="mono">${address}</span>${more.rack ? `, rack ${more.rack}` : ""}</p>
      <dl>
        <${Figures} kind=${kind} ...${more} />
      </dl>
    </article>
  `;
}

/** Partitions of a topic that are drawn until the user asks for the others. */
const FIRST_SHOWN = 400;

function Replicas({ servers }) {
  const brokers = servers.filter(({ kind }) => kind === "broker").map(({ id }) => id);
  const partitions = entriesOf("partition");
  const topics = Map.groupBy(partitions, ({ topic }) => topic);
  return html`<section class="card" aria-label="Replicas">
    <h2>Replicas</h2>
    ${
    topics.size === 0
      ? html`
        <${Note}
          kind="empty">There are no topics yet. <${ClientCommand} words="topic create NAME" /><//>
      `
      : html`<p class="legend small soft"><i class="cell leader"></i> leads <i class="cell follower"></i> in sync
      <i class="cell behind"></i> behind <i class="cell missing"></i> missing <i class="cell moving"></i> on the way <i class="cell none"></i> none.
      Each column is a partition; its rows are ${brokers.join(", ")}.</p>`
  }${
    [...topics].map(([topic, rows]) =>
      html`<${TopicReplicas} key=${topic} topic=${topic} rows=${rows} brokers=${brokers} />`
    )
  }</section>`;
}

function TopicReplicas({ topic, rows, brokers }) {
  const [all, setAll] = useState(false);
  const dead = brokers.filter((id) =>
    ["dead", "suspect", "late"].includes(store.entries.get(`server/${id}`)?.state)
  );
  const shown = all ? rows : rows.slice(0, FIRST_SHOWN);
  const bad = rows.filter(({ state }) => state !== "ok" && state !== "unknown").length;
  return html`<div class="topic">
    <h3><a href=${linkTo("topics", topic)}>${topic}</a>
      <span class="small soft"> ${whole(rows.length)} partition${rows.length === 1 ? "" : "s"}${
    bad > 0 ? `, ${bad} not ok` : ""
  }</span></h3>
    <div class="cells" role="group" aria-label=${`Partitions of ${topic}; arrow keys move`} onKeyDown=${moveFocus}>${
    shown.map((row, at) =>
      html`
        <${Column} key=${row.partition} row=${row} brokers=${brokers} dead=${dead.join()}
          first=${at === 0} />
      `
    )
  }</div>
    ${
    rows.length > shown.length &&
    html`<button type="button" onClick=${() => setAll(true)}>Show ${
      rows.length - shown.length
    } more</button>`
  }</div>`;
}

function moveFocus(event) {
  const step = { ArrowRight: 1, ArrowLeft: -1 }[event.key];
  if (step === undefined) return;
  const links = [...event.currentTarget.querySelectorAll("a")];
  links[links.indexOf(document.activeElement) + step]?.focus();
  event.preventDefault();
}

/** Drawn again only when the partition's replicas or their brokers change, not with each message. */
class Column extends Component {
  shouldComponentUpdate({ row, dead, brokers }) {
    const said = (one) =>
      `${one.state} ${one.leader} ${one.replicas} ${one.voters} ${one.quarantined} ${
        JSON.stringify(one.behind)
      }`;
    return dead !== this.props.dead || brokers.length !== this.props.brokers.length ||
      said(row) !== said(this.props.row);
  }

  render({ row, brokers, dead, first }) {
    const { topic, partition, state, leader, replicas, voters, quarantined, behind } = row;
    const lost = dead.split(",");
    const kindOf = (id) => {
      const isVoter = voters.includes(id);
      if (!isVoter && !replicas.includes(id)) return "none";
      if (lost.includes(id) || quarantined.includes(id)) return "missing";
      if (isVoter !== replicas.includes(id) && !isSpareCopy(id, row)) return "moving";
      return id === leader ? "leader" : id in behind ? "behind" : "follower";
    };
    const late = Object.entries(behind).map(([id, entries]) =>
      `, ${id} behind by ${whole(entries)}`
    );
    const label = `${topic}/${partition}: ${state}, ${
      leader === null ? "no leader" : `led by ${leader}`
    }${late.join("")}`;
    return html`
      <a class="column" href=${linkTo("topics", topic, partition)} title=${label}
        aria-label=${label} tabindex=${first ? 0 : -1}>${brokers.map((id) =>
          html`<i class="cell ${kindOf(id)}"></i>`
        )}</a>
    `;
  }
}
