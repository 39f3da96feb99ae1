// A table that is sorted by any column, and searched where it is long.

import { html, useState } from "./preact.js";
import { linkTo, whole } from "./parts.js";

/** Rows that are drawn before someone asks for the others; a table of 1,000 takes long to lay out. */
const FIRST_ROWS = 200;
/** More rows can be searched. */
const FEW_ROWS = 12;

function compare(left, right) {
  if (left === null || right === null) return Number(left !== null) - Number(right !== null);
  return typeof left === "number" && typeof right === "number"
    ? left - right
    : String(left).localeCompare(String(right), "en", { numeric: true });
}

/**
 * `columns`: each with a title, the `value` of a row to sort by, and what its `cell` shows of value and
 * row. Rows that are urgent are drawn however many there are.
 */
export function Table(
  { name, columns, rows, keyOf, isChosen = () => false, isUrgent = () => false },
) {
  const [order, setOrder] = useState({ at: null, down: false });
  const [words, setWords] = useState("");
  const [all, setAll] = useState(false);
  const wanted = words.trim().toLowerCase();
  const found = wanted === ""
    ? rows
    : rows.filter((row) =>
      columns.some(({ value }) => String(value(row)).toLowerCase().includes(wanted))
    );
  const { at, down } = order;
  const sorted = at === null
    ? found
    : found.toSorted((left, right) =>
      compare(columns[at].value(left), columns[at].value(right)) * (down ? -1 : 1)
    );
  const shown = all
    ? sorted
    : sorted.filter((row, index) => index < FIRST_ROWS || isChosen(row) || isUrgent(row));
  // Numbers are sorted for the largest.
  const sort = (index) =>
    setOrder(
      index === at ? { at, down: !down } : { at: index, down: columns[index].number === true },
    );
  return html`
    ${rows.length > FEW_ROWS &&
      html`<p class="row"><label>Search ${name} <input type="search" value=${words}
      onInput=${(event) => setWords(event.target.value)} /></label>
      <span class="small soft" role="status">${whole(found.length)} of ${
        whole(rows.length)
      }</span></p>`}
    <div class="scroll tall" tabindex="0">
      <table>
        <thead>
          <tr>${columns.map(({ title, number }, index) =>
            html`
              <th class=${number ? "number" : ""}
                aria-sort=${index !== at
                  ? undefined
                  : down
                  ? "descending"
                  : "ascending"}><button type="button" class="sort" onClick=${() =>
                  sort(index)}>${title}<span aria-hidden="true">${index !== at
                  ? ""
                  : down
                  ? " ▾"
                  : " ▴"}</span></button></th>
            `
          )}</tr>
        </thead>
        <tbody>${shown.map((row) =>
          html`<tr key=${keyOf(row)} class=${isChosen(row) ? "chosen" : ""}>${
            columns.map(({ value, cell = (text) => text, number }) =>
              html`<td class=${number ? "number" : ""}>${cell(value(row), row)}</td>`
            )
          }</tr>`
        )}</tbody>
      </table>
    </div>
    ${sorted.length > shown.length &&
      html`<button type="button" onClick=${() => setAll(true)}>Show ${
        whole(sorted.length - shown.length)
      } more</button>`}
  `;
}

/** A table in the order of its rows. `columns`: each a title, what a row shows there, and its class. */
export function PlainTable({ columns, rows, keyOf, isTall = false, kind }) {
  const head = ([title, , look]) =>
    html`<th class=${look === "number" ? look : undefined}>${title}</th>`;
  const line = (row) =>
    html`<tr key=${keyOf(row)}>${
      columns.map(([, cell, look]) => html`<td class=${look}>${cell(row)}</td>`)
    }</tr>`;
  return html`
    <div class=${isTall ? "scroll tall" : "scroll"} tabindex="0">
      <table class=${kind}>
        <thead>
          <tr>${columns.map(head)}</tr>
        </thead>
        <tbody>${rows.map(line)}</tbody>
      </table>
    </div>
  `;
}

export const placeOf = ({ topic, partition }) => `${topic}/${partition}`;

/** The first column of a plain table of partitions. */
export const PLACE_COLUMN = [
  "Partition",
  (row) => html`<a href=${linkTo("topics", row.topic, row.partition)}>${placeOf(row)}</a>`,
];
