// This module shows the overview: the queues that need attention, the findings (the diagnosis of
// `trilog explain`), the servers, charts of the last minutes, and all replicas.

import { Component, html, useState } from "../preact.js";
import { entriesOf, store, workGroups } from "../store.js";
import { foldHistories } from "./history_topics.js";
import { ClientCommand, Findings } from "./findings.js";
import { needsAttention, summaryOf } from "../queues/queue_health.js";
import { useQueues } from "../queues/queues.js";
import { QueueSummary } from "../queues/queue_list.js";
import { TopicBars } from "./topic_bars.js";
import { Badge, Legend, Note, Sparkline } from "../shared/components.js";
import {
  ago,
  bytes,
  counted,
  duration,
  formatCompact,
  formatInteger,
  linkTo,
  milliseconds,
} from "../shared/formatters.js";

const REPLICA_LABELS = {
  leader: "leader",
  follower: "in sync",
  behind: "behind",
  missing: "missing",
  moving: "moving",
  none: "none",
};

export function Overview() {
  const servers = entriesOf("server").sort((left, right) => left.at - right.at);
  const { queues } = useQueues(workGroups().length > 0);
  const { findings } = store.entries.get("cluster");
  const summary = queues?.length > 0 &&
    html`<${QueueSummary} queues=${queues} findings=${findings} />`;
  const listedGroups = summaryOf(queues ?? []).rows.map(({ group }) => group);
  // Servers in trouble are the likely cause of any problem of a queue, so they stay on top.
  const leadsWithQueues = queues?.some(needsAttention) &&
    servers.every(({ state }) => state === "alive");
  return html`
    ${leadsWithQueues && summary}
    <${Headline} listedGroups=${listedGroups} />
    ${!leadsWithQueues && summary}
    <section aria-label="Servers" class="servers">${servers.map((server) =>
      html`<${Server} key=${server.id} ...${server} />`
    )}</section>
    <section class="card" aria-label="The last minutes">
      <div class="sparks">
        <${Sparkline} title="Messages/s" name="messages" format=${formatCompact} />
        <${Sparkline} title="Bytes read/s" name="bytesOut" format=${bytes} />
        <${Sparkline} title="Commit p99" name="commitP99Ms" format=${milliseconds} />
        <${Sparkline} title="Leader changes" name="leaderChanges" format=${formatInteger} />
        <${Sparkline} title="Lag of running consumers" name="waitedMs" format=${duration} />
      </div>
      <p
        class="small soft">Totals of all reachable servers, sampled once per second while this page is open.</p>
    </section>
    <${Replicas} servers=${servers} />
  `;
}

/** Shows the findings, except those that appear with the queues of `listedGroups`. */
function Headline({ listedGroups }) {
  const { findings: all, healthy, more: omittedCount } = store.entries.get("cluster");
  const unlisted = all.filter(({ queue }) => !listedGroups.includes(queue?.group));
  const findings = unlisted.every(({ level }) => level === "warning")
    ? [healthy, ...unlisted]
    : unlisted;
  return html`
    <${Findings} findings=${findings}>
      <${TopicBars} />
      ${omittedCount > 0 &&
        html`<p class="small soft">and ${omittedCount} more: <code>trilog explain</code></p>`}
    <//>
  `;
}

/**
 * Shows a server's metrics as a list of names and values. `heardMs` is the time of its last
 * heartbeat.
 */
export function MetricList({ kind, role, heardMs, syncP99Ms, commitP99Ms, ...details }) {
  const { version, freeBytes } = details;
  const rows = kind === "manager"
    ? [["Role", role], [
      "Lag",
      details.behind === null ? "–" : counted(details.behind, "entry", "entries"),
    ]]
    : [["Leaders", formatInteger(details.led)], ["Replicas", formatInteger(details.hosted)]];
  if (kind === "broker" && role !== undefined) rows.unshift(["Manager", role]);
  // Without a majority of managers, heartbeat times are unknown.
  const lastHeartbeat = store.entries.get("cluster").stale ? "–" : ago(heardMs);
  rows.push(["Last heartbeat", lastHeartbeat], ["Sync p99", milliseconds(syncP99Ms)]);
  if (kind === "broker") {
    rows.push(["Commit p99", milliseconds(commitP99Ms)], ["Data", bytes(details.dataBytes)]);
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

/** Returns a server's kind. A broker that also has a manager role is a `trilog server`. */
export function kindName({ kind, role }) {
  return kind === "broker" && role !== undefined ? "server" : kind;
}

/**
 * Returns whether a replica is the second of a partition that has only two. Such a replica is never
 * a voter.
 */
export function isNonVotingReplica(id, { state, replicas, voters }) {
  return replicas.length === 2 && state !== "moving" && replicas.includes(id) &&
    !voters.includes(id);
}

function Server({ id, kind, address, state, ...details }) {
  return html`
    <article class="card server ${kind} ${state}">
      <h3><a href=${linkTo(
        "servers",
        id,
      )}>${id}</a> <${Badge} state=${state} />${details.draining &&
        html`
          <span class="badge">draining</span>
        `}</h3>
      <p
        class="small soft">${kindName({
          kind,
          ...details,
        })} at <span class="mono">${address}</span>${details.rack
          ? `, rack ${details.rack}`
          : ""}</p>
      <dl>
        <${MetricList} kind=${kind} ...${details} />
      </dl>
    </article>
  `;
}

/** The number of a topic's partitions that are drawn until the user asks for more. */
const INITIAL_PARTITIONS = 400;
/** The number of topics that are drawn until the user asks for more. Unhealthy topics come first. */
const INITIAL_TOPICS = 24;

const isUnhealthy = ({ state }) => state !== "ok" && state !== "unknown";

function Replicas({ servers }) {
  const brokers = servers.filter(({ kind }) => kind === "broker").map(({ id }) => id);
  const partitions = entriesOf("partition");
  const topics = foldHistories(partitions, ({ topic }) => topic, workGroups());
  const [showAll, setShowAll] = useState(false);
  const visibleTopics = [...topics]
    .sort(([, left], [, right]) => Number(right.some(isUnhealthy)) - Number(left.some(isUnhealthy)))
    .slice(0, showAll ? Infinity : INITIAL_TOPICS);
  return html`<section class="card" aria-label="Replicas">
    <h2>Replicas</h2>
    ${
    topics.size === 0
      ? html`
        <${Note}
          kind="empty">There are no topics yet. <${ClientCommand} words="topic create NAME" /><//>
      `
      : html`
        <${Legend} mark="cell" labels=${REPLICA_LABELS} />
        <p class="small soft">Each column is a partition; its rows are ${brokers.join(", ")}.</p>
      `
  }<div class="replica-map">${
    visibleTopics.map(([topic, rows]) =>
      html`<${TopicReplicas} key=${topic} topic=${topic} rows=${rows} brokers=${brokers} />`
    )
  }</div>${
    topics.size > visibleTopics.length &&
    html`<button type="button" onClick=${() => setShowAll(true)}>Show ${
      counted(topics.size - visibleTopics.length, "more topic")
    }</button>`
  }</section>`;
}

function TopicReplicas({ topic, rows, brokers }) {
  const [showAll, setShowAll] = useState(false);
  const dead = brokers.filter((id) =>
    ["dead", "suspect", "late"].includes(store.entries.get(`server/${id}`)?.state)
  );
  const visibleRows = showAll ? rows : rows.slice(0, INITIAL_PARTITIONS);
  const unhealthyCount = rows.filter(isUnhealthy).length;
  return html`<div class="topic">
    <h3><a href=${linkTo("topics", topic)}>${topic}</a>
      ${
    rows.some((row) => row.topic !== topic) && html`<span class="small soft"> with history</span>`
  }
      ${
    unhealthyCount > 0 && html`<span class="soft"> ${formatInteger(unhealthyCount)} not ok</span>`
  }</h3>
    <div class="cells" role="group" aria-label=${`Partitions of ${topic}; use the arrow keys to navigate`} onKeyDown=${moveFocus}>${
    visibleRows.map((row, at) =>
      html`
        <${Column} key=${`${row.topic}/${row.partition}`} row=${row} brokers=${brokers} dead=${dead
          .join()}
          first=${at === 0} />
      `
    )
  }</div>
    ${
    rows.length > visibleRows.length &&
    html`<button type="button" onClick=${() => setShowAll(true)}>Show ${
      formatInteger(rows.length - visibleRows.length)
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

/**
 * Draws one partition. It is redrawn only when the replicas or their brokers change, not for every
 * message.
 */
class Column extends Component {
  shouldComponentUpdate({ row, dead, brokers }) {
    const fingerprint = (replicaState) =>
      `${replicaState.state} ${replicaState.leader} ${replicaState.replicas} ${replicaState.voters} ${replicaState.quarantined} ${
        JSON.stringify(replicaState.behind)
      }`;
    return dead !== this.props.dead || brokers.length !== this.props.brokers.length ||
      fingerprint(row) !== fingerprint(this.props.row);
  }

  render({ row, brokers, dead, first }) {
    const { topic, partition, state, leader, replicas, voters, quarantined, behind } = row;
    const deadBrokers = dead.split(",");
    const kindOf = (id) => {
      const isVoter = voters.includes(id);
      if (!isVoter && !replicas.includes(id)) return "none";
      if (deadBrokers.includes(id) || quarantined.includes(id)) return "missing";
      if (isVoter !== replicas.includes(id) && !isNonVotingReplica(id, row)) return "moving";
      return id === leader ? "leader" : id in behind ? "behind" : "follower";
    };
    const lagTexts = Object.entries(behind).map(([id, entries]) =>
      `, ${id} behind by ${formatInteger(entries)}`
    );
    const label = `${topic}/${partition}: ${state}, ${
      leader === null ? "no leader" : `led by ${leader}`
    }${lagTexts.join("")}`;
    return html`
      <a class="column" href=${linkTo("topics", topic, partition)} title=${label}
        aria-label=${label} tabindex=${first ? 0 : -1}>${brokers.map((id) =>
          html`<i class="cell ${kindOf(id)}"></i>`
        )}</a>
    `;
  }
}
