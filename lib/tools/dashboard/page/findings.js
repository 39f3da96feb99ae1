// What is wrong, why, and what helps: the worst first, as `trilog explain` has it.

import { html } from "./preact.js";
import { store } from "./store.js";
import { ago, Badge, Command } from "./parts.js";

export const WORDS = { fine: "Healthy", busy: "Busy", suspect: "Suspect", trouble: "Trouble" };

/** A command of `trilog` for the cluster that the page shows. */
export function ClientCommand({ words }) {
  const { bootstrap = "" } = store.entries.get("cluster") ?? {};
  return html`<${Command} text=${`trilog ${words}${bootstrap}`} />`;
}

/** `children` come after the first finding; `level` may be worse than the findings say. */
export function Findings({ findings: [first, ...rest], level = first.level, children }) {
  return html`
    <section class="card headline ${level}" aria-live="polite">
      <h2>
        <${Badge} state=${level}>${WORDS[level]}<//> ${first.text}.</h2>
      <${Reason} ...${first} />
      ${children}
      ${rest.length > 0 && html`<ul class="findings">${
        rest.map((finding) =>
          html`
            <li key=${finding.text}>
              <${Badge} state=${finding.level}>${WORDS[finding.level]}<//>${" "}
              ${finding.text}.<${Reason} ...${finding} /></li>
          `
        )
      }</ul>`}
    </section>
  `;
}

/** Without `seenMs` it was seen just now. */
export function Reason({ fact, seenMs, advice, command }) {
  return html`<p class="soft small">Because ${fact}${
    seenMs === undefined ? "" : ` (seen ${ago(seenMs)})`
  }.</p>
    ${
    advice !== null &&
    html`<p class="small">${advice}${command === null ? "." : ": "}${
      command !== null && html`<${Command} text=${command} />`
    }</p>`
  }`;
}
