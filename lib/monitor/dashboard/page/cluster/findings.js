// This module shows the findings of `trilog explain`, worst first: each problem, its cause and its
// remedy.

import { html } from "../preact.js";
import { groupLabel, store, workGroups } from "../store.js";
import { Badge, Command } from "../shared/components.js";
import { ago, linkTo } from "../shared/formatters.js";
import { linkOfFinding } from "./finding_links.js";

export const SEVERITY_LABELS = {
  warning: "Warning",
  fine: "Healthy",
  busy: "Busy",
  suspect: "Suspect",
  trouble: "Trouble",
  unknown: "Unknown",
};

/**
 * Shows a `trilog` command for the cluster of this page. `words` holds the command's arguments, and
 * `group` is a group that follows all flags.
 */
export function ClientCommand({ words, group }) {
  const { bootstrap = "" } = store.entries.get("cluster") ?? {};
  const last = group === undefined ? "" : ` ${groupWord(group)}`;
  return html`<${Command} text=${`trilog ${words}${bootstrap}${last}`} />`;
}

/** Returns a group as the last argument of a command, which would take a leading dash for a flag. */
function groupWord(group) {
  const name = groupLabel(group);
  const word = /^[\w.:@%+=,/-]+$/.test(name) ? name : `'${name.replaceAll("'", `'\\''`)}'`;
  return name.startsWith("-") ? `-- ${word}` : word;
}

/** Shows the findings, with `children` after the first finding. */
export function Findings({ findings: [first, ...otherFindings], children }) {
  const isKnown = store.link !== "lost";
  const level = isKnown ? first.level : "unknown";
  return html`
    <section class="card headline ${level}" aria-live="polite">
      <h2>
        <${Badge} state=${level}>${SEVERITY_LABELS[level]}<//>${isKnown
          ? " "
          : " The last diagnosis was: "}${first.text}.</h2>
      <${Reason} ...${first} />
      ${children}
      ${otherFindings.length > 0 && html`<ul class="findings">${
        otherFindings.map((finding) =>
          html`
            <li key=${finding.text}>
              <${Badge} state=${finding.level}>${SEVERITY_LABELS[finding.level]}<//>${" "}
              ${finding.text}.<${Reason} ...${finding} /></li>
          `
        )
      }</ul>`}
    </section>
  `;
}

/**
 * Shows the observation that supports a finding (`fact`), and the finding's advice. `seenMs` is the
 * time of the observation, and is omitted if the observation is current.
 */
export function Reason({ fact, seenMs, ...finding }) {
  return html`
    <p class="soft small">Because ${fact}${seenMs === undefined
      ? ""
      : ` (seen ${ago(seenMs)})`}.</p>
    <${Advice} ...${finding} />
  `;
}

export function Advice(finding) {
  const { advice, command } = finding;
  const allowsOperations = store.entries.get("cluster")?.operations;
  const link = linkOfFinding(finding, { queues: workGroups(), allowsOperations });
  if (link !== null) {
    const anchor = html`<a href=${linkTo(...link.path)}>${link.label}</a>`;
    return html`<p class="small">${withCode(link.advice)}: ${anchor}</p>`;
  }
  return advice !== null &&
    html`<p class="small">${withCode(advice)}${command === null ? "." : ": "}${
      command !== null && html`<${Command} text=${command} />`
    }</p>`;
}

/** Shows the parts of a text that are between backticks as code. */
function withCode(text) {
  return text.split("`").map((part, at) => at % 2 === 0 ? part : html`<code>${part}</code>`);
}
