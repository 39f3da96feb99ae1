/** This module renders the logs of all nodes as a table, with one row per node. */

import { html, Memo, type VNode } from "./preact.ts";
import { isLeading } from "../engine/explain.ts";
import type { CellView, NodeView } from "../engine/view.ts";
import type { Selection } from "./player.ts";
import { termClass } from "./shapes.ts";

interface LogsProps {
  readonly nodes: readonly NodeView[];
  readonly selection: Selection | null;
  readonly select: (selection: Selection) => void;
}

const STATES: Readonly<Record<CellView["state"], string>> = {
  written: "not yet on disk",
  synced: "on disk",
  committed: "committed",
  applied: "committed and applied",
};

export function Logs(props: LogsProps): VNode {
  const { nodes, selection } = props;
  const selectedKey = selection?.kind === "cell" ? `${selection.node}/${selection.index}` : "";
  const contentKey = JSON.stringify([
    selectedKey,
    nodes.map(({ name, state, role, cells, first }) => [name, state, role, cells, first]),
  ]);
  return html`<${Memo} contentKey=${contentKey} render=${() => table(props, selectedKey)} />`;
}

function table({ nodes, select }: LogsProps, selectedKey: string): VNode {
  const indexes = nodes.flatMap(({ cells }) => cells.map(({ index }) => index));
  const first = Math.min(...indexes);
  const last = Math.max(0, ...indexes);
  const columns = Array.from({ length: Math.max(0, last - first + 1) }, (_, at) => first + at);
  const row = (node: NodeView) => {
    const cells = new Map(node.cells.map((cell) => [cell.index, cell]));
    const content = (index: number) => {
      const cell = cells.get(index);
      if (cell !== undefined) return cellButton(node.name, cell, selectedKey, select);
      return index < node.first
        ? html`<span class="folded" title="in the snapshot">•</span>`
        : null;
    };
    const leaderBadge = isLeading(node) ? html`<span class="crown"> leads</span>` : null;
    const snapshotRange = node.first > first || node.first === 1
      ? null
      : html`<span class="crown" title="in the snapshot"> • 1–${node.first - 1}</span>`;
    return html`
      <tr key=${node.name} class=${node.state}>
        <th scope="row">${node.name}${leaderBadge}${snapshotRange}</th>
        ${columns.map((index) => html`<td key=${index}>${content(index)}</td>`)}
      </tr>
    `;
  };
  return html`
    <div class="logs" role="region" aria-label="Logs" tabindex="0">
      <table>
        <thead>
          <tr>
          <th scope="col">log</th>
          ${columns.map((index) => html`<th key=${index} scope="col">${index}</th>`)}
        </tr>
        </thead>
        <tbody>${nodes.map(row)}</tbody>
      </table>
    </div>
    <p class="marks">${columns.length === 0
      ? "The logs are empty until there is a leader."
      : "filled: committed · underlined: applied · dashed: not yet on disk · –: no-op entry"}</p>
  `;
}

function cellButton(
  node: string,
  { index, term, text, state, kind }: CellView,
  selectedKey: string,
  select: (selection: Selection) => void,
): VNode {
  const selected = selectedKey === `${node}/${index}`;
  const cellText = kind === "noop" ? "–" : text;
  const label = `${cellText} ${term}: entry ${index} of ${node}, term ${term}, ${STATES[state]}`;
  const classes = `cell ${termClass(term)} ${state} ${kind} ${selected ? "selected" : ""}`;
  return html`
    <button type="button" class=${classes}
      aria-label=${label} title=${label} aria-pressed=${selected}
      onClick=${() => select({ kind: "cell", node, index })}>
      <span class="what">${cellText}</span>${" "}
      <span class="when">${term}</span>
    </button>
  `;
}
