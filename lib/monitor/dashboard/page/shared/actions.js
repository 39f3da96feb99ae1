// Every action runs through `perform`, which shows its outcome and makes all views read their data
// again. The dialog and the notice belong to the page, so they outlive the row that opened them.

import { html } from "../preact.js";
import { redraw, store } from "../store.js";
import { Note } from "./components.js";

let notice = null;
let dialog = null;

function showNotice(next) {
  notice = next;
  redraw();
}

export const showFailure = (error) => showNotice({ kind: "failed", content: error.message });

/** Runs an action, which returns what has happened as a message for the user. */
export async function perform(action) {
  showNotice(null);
  try {
    notice = { kind: "done", content: await action() };
  } finally {
    // An action that fails may have changed something, or was refused because the page was out of date.
    store.revision += 1;
    redraw();
  }
}

/** Like `perform`, for a button without a dialog. It shows the error if the action fails. */
export const attempt = (action) => perform(action).catch(showFailure);

export function openDialog(View, properties) {
  dialog = { View, properties };
  redraw();
}

export function closeDialog() {
  dialog = null;
  redraw();
}

export function ActionViews() {
  return html`
    ${notice !== null && html`
      <div class="notice">
        <${Note} kind=${notice.kind}>${notice.content}<//>
        <button type="button" aria-label="Dismiss" onClick=${() => showNotice(null)}>✕</button>
      </div>
    `}
    ${dialog !== null && html`<${dialog.View} ...${dialog.properties} />`}
  `;
}

/**
 * Ignores the second click of a double click and the repetitions of a held key, because by then
 * another button, such as Resume or the next job's Retry, may be in the same place. Buttons that
 * only move through a list opt out with `data-repeats` on an element around them.
 */
export function watchActions() {
  const ignoreRepetition = (event) => {
    const isRepetition = event.detail > 1 || (event.repeat && event.key === "Enter");
    if (!isRepetition || !event.target.closest("button, input:not([type=checkbox])")) return;
    if (event.target.closest("[data-repeats]")) return;
    event.preventDefault();
    event.stopPropagation();
  };
  addEventListener("click", ignoreRepetition, { capture: true });
  addEventListener("keydown", ignoreRepetition, { capture: true });
  addEventListener("hashchange", () => {
    notice = null;
    closeDialog();
  });
}
