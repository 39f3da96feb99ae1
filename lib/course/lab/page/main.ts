/**
 * This is the entry point of the page. It renders the lab, or a recording if the page contains one.
 */

import { html, render } from "./preact.ts";
import { App } from "./app.ts";
import { browser } from "./browser.ts";
import { RecordingApp } from "./recording_app.ts";

const recorded = browser.document.getElementById("recording");
const about = browser.document.getElementById("about") as unknown as { showModal(): void };

render(
  recorded === null
    ? html`<${App} about=${() => about.showModal()} />`
    : html`<${RecordingApp} recording=${JSON.parse(recorded.textContent!)} />`,
  browser.document.getElementById("lab")!,
);
