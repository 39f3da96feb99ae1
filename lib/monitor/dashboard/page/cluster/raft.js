// This module shows one Raft group live: its nodes on a ring, their logs side by side, and recent
// events. A frame is the set of the nodes' responses to one poll.

import { html, useEffect, useState } from "../preact.js";
import { callApi, entriesOf, serverNowMs } from "../store.js";
import { Note, options, Waiting } from "../shared/components.js";
import { formatInteger, linkTo } from "../shared/formatters.js";
import { localParts, time, zoneAt } from "../shared/times.js";
import { useResponse } from "../shared/requests.js";

const POLL_INTERVAL_MS = 300;
/** The number of frames that can be replayed, which covers two minutes. */
const MAX_FRAMES = 400;
const MAX_EVENTS = 60;
const MAX_CHOICES = 1_000;
const SPEEDS = { live: 1, "0.5x": 0.5, "0.1x": 0.1 };

const LIVE = { atMs: null, speed: "live" };

const COLORS = { vote: "vote", append: "append", heartbeat: "heartbeat" };
const colorOf = (kind) => COLORS[kind.split("_")[0]] ?? "other";

export function Raft({ segments, subjects }) {
  const listed = subjects ?? [
    "managers",
    ...entriesOf("partition").slice(0, MAX_CHOICES).map(({ id }) => id),
  ];
  const subject = segments.join("/") || listed[0];
  const choices = [...new Set([...listed, subject])];
  const choose = ({ target }) => location.hash = linkTo("raft", ...target.value.split("/"));
  return html`
    <section class="card">
      <div class="row"><h2>Raft group</h2>
          <label><span class="hidden">Group</span><select value=${subject} onChange=${choose}>${options(
            choices,
          )}</select></label></div>
      <${Group} key=${subject} subject=${subject} />
    </section>
  `;
}

/** Polls all nodes and keeps their responses as frames. */
function useFrames(subject) {
  const path = `/dashboard/raft?subject=${encodeURIComponent(subject)}`;
  const read = async ({ frames = [], seen = new Map() } = {}) => {
    const after = [...seen].map(([name, sequence]) => `${name}:${sequence}`).join();
    const { nodes } = await callApi(`${path}&after=${encodeURIComponent(after)}`);
    for (const { name, events = [] } of nodes) {
      seen.set(name, events.at(-1)?.sequence ?? seen.get(name) ?? 0);
    }
    const frame = { nodes, atMs: serverNowMs(), isFirst: frames.length === 0 };
    return { frames: [...frames.slice(1 - MAX_FRAMES), frame], seen };
  };
  const options = { read, isRecording: true };
  const { answer: response, failure } = useResponse(path, POLL_INTERVAL_MS, options);
  return { frames: response?.frames ?? [], failure };
}

function Group({ subject }) {
  const { frames, failure } = useFrames(subject);
  /** `atMs` is the time of the frame that is shown, or null for the newest. */
  const [{ atMs, speed }, setReplay] = useState(LIVE);
  const [withHeartbeats, setWithHeartbeats] = useState(false);
  useEffect(() => {
    if (speed === "live") return;
    const advance = (replay) =>
      replay.speed === "live"
        ? replay
        : { ...replay, atMs: replay.atMs + POLL_INTERVAL_MS * SPEEDS[replay.speed] };
    const timer = setInterval(() => setReplay(advance), POLL_INTERVAL_MS);
    return () => clearInterval(timer);
  }, [speed]);
  if (frames.length === 0) {
    return html`<${Waiting} failure=${failure} text="Loading the nodes' state …" />`;
  }
  const frameIndex = atMs === null ? -1 : frames.findLastIndex((frame) => frame.atMs <= atMs);
  const at = atMs === null ? frames.length - 1 : Math.max(0, frameIndex);
  const show = (index) =>
    setReplay({ ...LIVE, atMs: frames[Math.max(0, Math.min(index, frames.length - 1))].atMs });
  const play = ({ target: { value } }) =>
    setReplay(value === "live" ? LIVE : { speed: value, atMs: atMs ?? frames[0].atMs });
  const { nodes, isFirst } = frames[at];
  const names = new Map(
    nodes.flatMap((node) => node.nodes ?? []).map(({ id, name }) => [id, name]),
  );
  const events = frames.slice(0, at + 1).flatMap((frame) =>
    frame.nodes.flatMap(({ name, events = [] }) => events.map((event) => ({ ...event, name })))
  ).filter(({ kind }) => withHeartbeats || colorOf(kind) !== "heartbeat").sort((left, right) =>
    left.atMs - right.atMs
  ).slice(-MAX_EVENTS).reverse();
  return html`
    <div class="row controls" data-repeats>
      <button type="button" onClick=${() =>
        atMs === null ? show(at) : setReplay(LIVE)}>${atMs === null ? "Pause" : "Live"}</button>
      <button type="button" onClick=${() => show(at - 1)}>Step back</button>
      <button type="button" onClick=${() => show(at + 1)}>Step</button>
      <label>Play <select value=${speed} onChange=${play}>${options(
        Object.keys(SPEEDS),
      )}</select></label>
      <label
        class="wide"><span class="hidden">Moment</span><input type="range" min="0" max=${frames
          .length - 1} value=${at}
            onInput=${(event) => show(Number(event.target.value))} /></label>
      <span class="small soft mono">${time(frames[at].atMs)}</span>
    </div>

    <p class="legend small soft">Messages since the last update: <b class="append">entries</b>,
      heartbeats, <b class="vote">votes</b>. A larger dot means more messages.</p>
    <div class="raft">
      <${Ring} nodes=${nodes} names=${names} isFirst=${isFirst} />
      <div>
        <${LogTable} nodes=${nodes} />
        <div class="row">
          <h3>Events</h3><span class="small soft">in ${zoneAt(frames[at].atMs)}</span>
          <label class="push small"><input type="checkbox" checked=${withHeartbeats}
              onChange=${(event) => setWithHeartbeats(event.target.checked)} /> Heartbeats</label>
        </div>
        <${EventList} events=${events} names=${names} />
      </div>
    </div>
  `;
}

const ROLES = {
  leader: "leader",
  follower: "follower",
  candidate: "candidate",
  pre_candidate: "pre-candidate",
};

function Ring({ nodes, names, isFirst }) {
  const coordinatesOf = (at) => {
    const angle = 2 * Math.PI * at / nodes.length - Math.PI / 2;
    return [200 + 130 * Math.cos(angle), 178 + 122 * Math.sin(angle)];
  };
  const coordinates = new Map(nodes.map(({ name }, at) => [name, coordinatesOf(at)]));
  // The first poll returns old events, which must not be drawn as current messages.
  const messageArrows = isFirst ? [] : nodes.flatMap(({ name, events = [] }) => {
    const sent = Map.groupBy(
      events.filter(({ to }) => to !== null),
      ({ to, kind }) => `${to} ${colorOf(kind)}`,
    );
    return [...sent].map(([key, list]) => ({
      from: name,
      to: names.get(key.split(" ")[0]),
      color: key.split(" ")[1],
      count: list.length,
    }));
  }).filter(({ to }) => coordinates.has(to));
  const summary = nodes.map(({ name, failure, role, term }) =>
    `${name} ${failure ?? `is ${ROLES[role]} in term ${term}`}`
  ).join("; ");
  const hasLongNames = nodes.some(({ name }) => name.length > MAX_INNER_NAME_LENGTH);
  const viewBox = hasLongNames ? "0 -36 400 428" : "0 -4 400 360";
  return html`<svg class="ring" viewBox=${viewBox} role="img" aria-label=${summary}>
    ${
    messageArrows.map(({ from, to, color, count }) => {
      const [[x1, y1], [x2, y2]] = [coordinates.get(from), coordinates.get(to)];
      const length = Math.hypot(x2 - x1, y2 - y1);
      const shift = { append: 5, heartbeat: 11, vote: 17, other: 23 }[color];
      const [dx, dy] = [-(y2 - y1) / length * shift, (x2 - x1) / length * shift];
      const point = (part) => `${x1 + (x2 - x1) * part + dx} ${y1 + (y2 - y1) * part + dy}`;
      return html`
        <g key=${`${from} ${to} ${color}`} class="flight ${color}">
          <path d=${`M${point(0.27)}L${point(0.7)}`} />
          <circle cx=${point(0.7).split(" ")[0]} cy=${point(0.7).split(" ")[1]} r=${Math.min(
            7,
            3 + Math.log2(count),
          )} />
        </g>
      `;
    })
  }${
    nodes.map((node, at) =>
      html`
        <${RingNode} key=${node.name} node=${node} position=${coordinatesOf(at)} names=${names}
          hasLongNames=${hasLongNames} />
      `
    )
  }</svg>`;
}

/** The longest name that fits into a node's circle, and the widest label that fits into the picture. */
const MAX_INNER_NAME_LENGTH = 8;
const MAX_LABEL_WIDTH = 160;

/**
 * Draws a node. If any node has a name that is too long for its circle, the name and the vote of
 * every node are written outside the circle.
 */
function RingNode({ node, position: [x, y], names, hasLongNames }) {
  const { name, failure, role, term, vote, timerMs, leaseMs, quiescent } = node;
  const timer = leaseMs === null
    ? `timer ${formatInteger(timerMs)}`
    : `lease ${formatInteger(leaseMs)}`;
  const state = failure ?? `${ROLES[role]}, ${quiescent ? "idle" : `${timer} ms`}`;
  const voted = failure !== null
    ? ""
    : vote === null
    ? "no vote"
    : `voted ${names.get(vote) ?? "?"}`;
  const [nameY, termY, voteY, stateY] = !hasLongNames
    ? [-10, 6, 20, y < 178 ? -48 : 55]
    : y < 178
    ? [-76, 4, -48, -62]
    : [57, 4, 85, 71];
  const fitted = (text, characterWidth) =>
    text.length * characterWidth > MAX_LABEL_WIDTH
      ? { textLength: MAX_LABEL_WIDTH, lengthAdjust: "spacingAndGlyphs" }
      : {};
  return html`
    <g class="node ${failure === null ? role : "gone"}" transform=${`translate(${x} ${y})`}>
      <circle r="40" />
      <text y=${nameY} class="name" ...${fitted(name, 9.5)}>${name}</text>
      <text y=${termY}>${failure === null ? `term ${term}` : "no answer"}</text>
      <text y=${voteY} ...${fitted(voted, 6.5)}>${voted}</text>
      <text y=${stateY}>${state}</text>
    </g>
  `;
}

/** Shows the last entries of each node, with one column per index, coloured by term. */
function LogTable({ nodes }) {
  const last = Math.max(0, ...nodes.map((node) => node.last ?? 0));
  const indexes = Array.from({ length: 12 }, (_, at) => last - 11 + at).filter((index) =>
    index > 0
  );
  const allEntries = nodes.flatMap(({ entries = [] }) => entries);
  const newestEntries = [...new Map(allEntries.map((entry) => [entry.index, entry])).values()]
    .sort((left, right) => right.index - left.index).slice(0, 6);
  return html`
    <h3>Log</h3>
    <div class="scroll" tabindex="0">
      <table class="lanes">
        <thead>
          <tr><th>Node</th>${indexes.map((index) =>
            html`<th key=${index} class="number">${index}</th>`
          )}</tr>
        </thead>
        <tbody>${nodes.map(({ name, failure, entries = [], commit, synced, applied }) =>
          html`<tr key=${name}><th>${name}</th>${
            indexes.map((index) => {
              const entry = entries.find((candidate) => candidate.index === index);
              if (entry === undefined) {
                return html`<td key=${index}>${failure === null ? "" : "?"}</td>`;
              }
              const state = index <= applied
                ? "applied"
                : index <= commit
                ? "committed"
                : index <= synced
                ? "synced"
                : "written";
              return html`<td key=${index} class="term${
                entry.term % 5
              } ${state}" title=${`${state}: ${entry.text}`}>${entry.term}</td>`;
            })
          }</tr>`
        )}</tbody>
      </table>
    </div>
    <p
      class="small soft">Numbers are terms. Bold: applied; underlined: committed; plain: synced; dotted: written only.</p>
    <ol class="entries small">${newestEntries.map(({ index, term, text }) =>
      html`<li key=${index}><b>${
        formatInteger(index)
      }</b> <span class="soft">term ${term}</span> ${text}</li>`
    )}</ol>
  `;
}

/** The verbs for local events that change the group. */
const VERBS = { role: "is", members: "has", snapshot: "installs a snapshot" };

function EventList({ events, names }) {
  return events.length === 0
    ? html`<${Note} kind="empty">There are no recent elections, entries or other changes.<//>`
    : html`<ol class="feed small mono" tabindex="0">${
      events.map(({ name, sequence, atMs, kind, to, text }) =>
        html`
          <li key=${`${name} ${sequence}`}
            class=${kind in VERBS ? "election" : ""}><span class="soft">${localParts(atMs)
              .clock}.${localParts(atMs).fraction}</span> <b>${name}</b> ${VERBS[kind] ??
              kind.replace("_", " ")}${to === null ? "" : ` to ${names.get(to) ?? to}`} ${text}</li>
        `
      )
    }</ol>`;
}
