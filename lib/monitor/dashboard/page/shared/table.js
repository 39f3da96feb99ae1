// This module draws tables. They can be sorted by any column, and long ones can be searched.

import { html, useState } from "../preact.js";
import { formatInteger, linkTo } from "./formatters.js";

/**
 * The number of rows that are drawn until the user asks for more, because 1,000 rows are slow to
 * lay out.
 */
const INITIAL_ROWS = 200;
/** A table with more rows than this gets a search field. */
const MAX_ROWS_WITHOUT_SEARCH = 12;

function compare(left, right) {
  if (left === null || right === null) return Number(left !== null) - Number(right !== null);
  return typeof left === "number" && typeof right === "number"
    ? left - right
    : String(left).localeCompare(String(right), "en", { numeric: true });
}

/**
 * Draws a sortable table. Each column has a `title`, a `value` function that returns a row's sort
 * key, and a `cell` function that renders the cell from that value and the row. Selected rows
 * (`isChosen`) and urgent rows (`isUrgent`) are drawn even if they are beyond the row limit.
 */
export function Table(
  { name, columns, rows, keyOf, isChosen = () => false, isUrgent = () => false },
) {
  const [order, setOrder] = useState({ at: null, down: false });
  const [searchText, setSearchText] = useState("");
  const [showAll, setShowAll] = useState(false);
  const searchTerm = searchText.trim().toLowerCase();
  const matchingRows = searchTerm === ""
    ? rows
    : rows.filter((row) =>
      columns.some(({ value }) => String(value(row)).toLowerCase().includes(searchTerm))
    );
  const { at, down } = order;
  const sorted = at === null
    ? matchingRows
    : matchingRows.toSorted((left, right) =>
      compare(columns[at].value(left), columns[at].value(right)) * (down ? -1 : 1)
    );
  const visibleRows = showAll
    ? sorted
    : sorted.filter((row, index) => index < INITIAL_ROWS || isChosen(row) || isUrgent(row));
  // Numeric columns are sorted in descending order first.
  const sort = (index) =>
    setOrder(
      index === at ? { at, down: !down } : { at: index, down: columns[index].number === true },
    );
  return html`
    ${rows.length > MAX_ROWS_WITHOUT_SEARCH &&
      html`<p class="row"><label>Search ${name} <input type="search" value=${searchText}
      onInput=${(event) => setSearchText(event.target.value)} /></label>
      <span class="small soft" role="status">${formatInteger(matchingRows.length)} of ${
        formatInteger(rows.length)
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
        <tbody>${visibleRows.map((row) =>
          html`<tr key=${keyOf(row)} class=${isChosen(row) ? "chosen" : ""}>${
            columns.map(({ value, cell = (text) => text, number }) =>
              html`<td class=${number ? "number" : ""}>${cell(value(row), row)}</td>`
            )
          }</tr>`
        )}</tbody>
      </table>
    </div>
    ${sorted.length > visibleRows.length &&
      html`<button type="button" onClick=${() => setShowAll(true)}>Show ${
        formatInteger(sorted.length - visibleRows.length)
      } more</button>`}
  `;
}

/**
 * Draws an unsorted table. Each column is an array of a title, a function that renders the cell,
 * and a CSS class.
 */
export function PlainTable({ columns, rows, keyOf, isTall = false, kind }) {
  const head = ([title, , cssClass]) =>
    html`<th class=${cssClass === "number" ? cssClass : undefined}>${title}</th>`;
  const line = (row) =>
    html`<tr key=${keyOf(row)}>${
      columns.map(([, cell, cssClass]) => html`<td class=${cssClass}>${cell(row)}</td>`)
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

export const partitionLabel = ({ topic, partition }) => `${topic}/${partition}`;

/** The first column of a plain table of partitions. */
export const PARTITION_COLUMN = [
  "Partition",
  (row) => html`<a href=${linkTo("topics", row.topic, row.partition)}>${partitionLabel(row)}</a>`,
];
