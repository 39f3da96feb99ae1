// This module shows a work group: its workers, and the number of jobs in each state by partition.

import { html } from "../preact.js";
import { groupLabel } from "../store.js";
import { Note, Waiting } from "../shared/components.js";
import { ago, formatInteger, linkTo } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { PARTITION_COLUMN, partitionLabel, PlainTable } from "../shared/table.js";

/**
 * The job counts of a partition. `open` jobs are not finished yet, and `taken` jobs are held by a
 * worker.
 */
const COUNTS = ["open", "taken", "delayed", "dead", "lost", "finished"];
const SHARE_PARTITION_COLUMNS = [
  PARTITION_COLUMN,
  ...COUNTS.map((
    count,
  ) => [count, (sharePartition) => formatInteger(sharePartition[count]), "number"]),
];

const WORKER_COLUMNS = [
  ["Worker", ({ worker }) => worker, "mono"],
  ["Client", ({ client }) => client || "–"],
  ["Host", ({ host }) => host || "–", "mono"],
  ["Jobs", ({ jobs }) => formatInteger(jobs), "number"],
  ["Oldest running job", ({ sinceMs }) => sinceMs === null ? "–" : ago(sinceMs)],
  ["Last heartbeat", ({ heardMs: lastHeartbeatMs }) => ago(lastHeartbeatMs)],
];

export function Work({ name }) {
  return html`
    <section class="card">
      <div class="row"><h2>${groupLabel(name)}</h2>
        <a class="small" href=${linkTo("jobs", name)}>Show its jobs</a></div>
      <${Workers} name=${name} withPartitions />
    </section>
  `;
}

/** Shows a group's workers, and the counts of each partition if `withPartitions`. */
export function Workers({ name, withPartitions = false }) {
  const { answer: response, failure } = useResponse(
    `/dashboard/work?group=${encodeURIComponent(name)}`,
    2_000,
  );
  if (response === null) {
    return html`<${Waiting} failure=${failure} text="Loading the group …" />`;
  }
  const { workers, lanes: sharePartitions, oldestAtMs } = response;
  return html`<p class="small soft">${
    oldestAtMs === null ? "No job is open." : `The oldest open job was sent ${ago(oldestAtMs)}.`
  }</p>
    ${
    workers.length === 0
      ? html`<${Note} kind="empty">There are no workers.<//>`
      : html`<${PlainTable} columns=${WORKER_COLUMNS} rows=${workers} keyOf=${({ worker }) =>
        worker} />`
  }
  ${
    withPartitions &&
    html`<${PlainTable} columns=${SHARE_PARTITION_COLUMNS} rows=${sharePartitions} keyOf=${partitionLabel} isTall />`
  }`;
}
