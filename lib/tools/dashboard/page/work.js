// A work group: who works on what, and what is open, put off, dead and lost.

import { html } from "./preact.js";
import { ago, Failure, Note, useAnswer, Waiting, whole } from "./parts.js";
import { PLACE_COLUMN, placeOf, PlainTable } from "./table.js";

const COUNTS = ["open", "taken", "delayed", "dead", "lost", "finished"];
const LANE_COLUMNS = [
  PLACE_COLUMN,
  ...COUNTS.map((count) => [count, (lane) => whole(lane[count]), "number"]),
];

const WORKER_COLUMNS = [
  ["Worker", ({ worker }) => worker, "mono"],
  ["Client", ({ client }) => client || "–"],
  ["Host", ({ host }) => host || "–", "mono"],
  ["Jobs", ({ jobs }) => whole(jobs), "number"],
  ["Oldest taken", ({ sinceMs }) => sinceMs === null ? "–" : ago(sinceMs)],
  ["Heard", ({ heardMs }) => ago(heardMs)],
];

export function Work({ name }) {
  const { answer, failure } = useAnswer(
    `/dashboard/work?group=${encodeURIComponent(name)}`,
    2_000,
  );
  if (answer === null) {
    return html`<${Waiting} failure=${failure} text="Reading the group …" />`;
  }
  const { workers, lanes, oldestAtMs } = answer;
  return html`<section class="card"><h2>${name}</h2>
    <p class="small soft">${
    oldestAtMs === null ? "No job is open." : `The oldest open job was sent ${ago(oldestAtMs)}.`
  }</p>
    <${Failure} text=${failure} />
    ${
    workers.length === 0
      ? html`<${Note} kind="empty">It has no workers now.<//>`
      : html`<${PlainTable} columns=${WORKER_COLUMNS} rows=${workers} keyOf=${({ worker }) =>
        worker} />`
  }
  <${PlainTable} columns=${LANE_COLUMNS} rows=${lanes} keyOf=${placeOf} isTall /></section>`;
}
