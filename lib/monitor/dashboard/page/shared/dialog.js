// This module shows a modal form, which stays open until its action has succeeded.

import { html, useLayoutEffect, useRef, useState } from "../preact.js";
import { closeDialog, perform, showFailure } from "./actions.js";
import { Failure } from "./components.js";

/**
 * Shows a form in a dialog. `submit` is an action, which gets the values of the form's fields by
 * name. If it throws, the dialog shows the error and keeps the user's input. The action is not offered
 * unless `isReady`.
 */
export function Dialog({ title, action, isDestructive = false, isReady = true, submit, children }) {
  const dialog = useRef(null);
  const [failure, setFailure] = useState(null);
  const [isBusy, setBusy] = useState(false);
  useLayoutEffect(() => dialog.current.showModal(), []);
  const run = async (event) => {
    event.preventDefault();
    if (isBusy || !isReady) return;
    setBusy(true);
    try {
      await perform(() => submit(Object.fromEntries(new FormData(event.target))));
      dialog.current?.close();
    } catch (error) {
      if (!dialog.current?.open) return showFailure(error);
      setFailure(error.message);
      setBusy(false);
    }
  };
  return html`
    <dialog ref=${dialog} class="card" aria-label=${title} onClose=${closeDialog}>
      <form onSubmit=${run}>
        <h2>${title}</h2>
        ${children}
        <${Failure} text=${failure} />
        <div class="row buttons">
          <button type="button" onClick=${() => dialog.current.close()}>Close</button>
          <button class=${isDestructive ? "danger" : "main"} disabled=${!isReady}
            aria-disabled=${isBusy}>${action}</button>
        </div>
      </form>
    </dialog>
  `;
}

/** Shows a labelled control of a dialog's form. */
export function Field({ label, hint, isWide = false, children }) {
  return html`<label class=${isWide ? "control whole" : "control"}><span class="small">${label}${
    hint && html`<span class="soft"> ${hint}</span>`
  }</span>${children}</label>`;
}

export function Choice({ name, isChosen = false, children }) {
  return html`<p><label><input type="checkbox" name=${name} defaultChecked=${isChosen} /> ${children}</label></p>`;
}
